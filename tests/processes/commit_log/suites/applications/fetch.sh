# Fetches the clients into the current folder. After a change, raise the number of the cache folder in applications.rs.
set -eu
python3 -m pip install -q --target python confluent-kafka==2.17.0 aiokafka==0.15.0
npm install --silent --prefix . kafkajs@2.2.4
for artifact in org.apache.kafka:kafka-streams:4.4.0 org.rocksdb:rocksdbjni:10.1.3; do
  mvn -q -B dependency:copy -Dartifact=$artifact -DoutputDirectory=streams
done
dependency() { echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version></dependency>"; }
echo "<project><modelVersion>4.0.0</modelVersion><groupId>dev.quorate</groupId><artifactId>mirror</artifactId><version>1</version>
  <dependencies>$(dependency org.apache.kafka connect-mirror 4.4.0)$(dependency org.slf4j slf4j-simple 1.7.36)</dependencies>
  </project>" >pom.xml
mvn -q -B dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=mirror
mkdir -p go
cp "$(dirname "$0")/sasl.go" go
cd go
[ -f go.mod ] || go mod init sasl
go get github.com/IBM/sarama@v1.63.0 github.com/segmentio/kafka-go@v0.4.51 github.com/xdg-go/scram@v1.4.1
go build -mod=mod
