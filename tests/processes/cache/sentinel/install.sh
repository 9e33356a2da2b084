# Fetches ioredis and builds the go-redis client, in the current folder.
set -eu
cp "$(dirname "$0")"/writer.js "$(dirname "$0")"/writer.go .
npm install --silent --prefix . ioredis@6.2.0
go mod init writer
go get github.com/redis/go-redis/v9@v9.24.1
go build -o writer writer.go
