// Adds numbers to a set through the Sentinels on the given hosts, and prints the acknowledged ones.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster", DB: 2}
	for _, host := range os.Args[1:] {
		options.SentinelAddrs = append(options.SentinelAddrs, host+":26379")
	}
	client := redis.NewFailoverClient(&options)
	for number := 0; ; number++ {
		if err := client.SAdd(context.Background(), "go-redis", number).Err(); err != nil {
			fmt.Fprintln(os.Stderr, "go-redis:", err)
		} else {
			fmt.Println(number)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
