# Fetches the libraries into the current folder. Debian's PHP packages are installed on the machine, which needs root.
set -eu
sources=$(dirname "$0")
apt-get install --no-remove -qq --no-install-recommends php-cli php-redis php-illuminate-{cache,redis,container} php-nesbot-carbon
apt-get download -qq prometheus-redis-exporter
dpkg -x prometheus-redis-exporter_*.deb exporter
python3 -m pip install -q --target python redis==8.2.1 django==6.1.4 django-redis==7.0.0 django-cacheops==7.2 limits==5.8.0 celery==5.7.0
npm install --silent --prefix . ioredis@6.2.0 redis@6.4.0 rate-limiter-flexible@11.10.0 redlock@4.2.0
test -f go.mod || go mod init applications
go get github.com/redis/rueidis@v1.0.80
cp "$sources/pom.xml" .
mvn -q dependency:copy-dependencies -DoutputDirectory=jars
