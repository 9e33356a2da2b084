# Fetches the schema registry's clients and Java's Avro into the current folder. After a change, raise the number of the cache
# folder in applications.rs.
set -eu
python3 -m pip install -q --no-compile --target python 'confluent-kafka[avro,json,protobuf]==2.17.0' grpcio-tools==1.86.1
npm install --silent --prefix . @kafkajs/confluent-schema-registry@4.1.0
echo "<project><modelVersion>4.0.0</modelVersion><groupId>dev.quorate</groupId><artifactId>avro</artifactId><version>1</version>
  <dependencies><dependency><groupId>org.apache.avro</groupId><artifactId>avro</artifactId><version>1.12.2</version></dependency>
  </dependencies></project>" >pom.xml
mvn -q -B dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=avro
