// Uses rueidis with its default options, which include client-side caching.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/rueidis"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	options := rueidis.ClientOption{InitAddress: []string{os.Getenv("HOST") + ":" + os.Getenv("PORT")}}
	reader, writer := must(rueidis.NewClient(options)), must(rueidis.NewClient(options))
	read := func() rueidis.RedisResult {
		return reader.DoCache(ctx, reader.B().Get().Key("rueidis").Cache(), time.Hour)
	}
	for _, value := range []string{"old", "new"} {
		must(writer.Do(ctx, writer.B().Set().Key("rueidis").Value(value).Build()).ToString())
		for must(read().ToString()) != value {
			time.Sleep(10 * time.Millisecond)
		}
		fmt.Println("rueidis:", value, read().IsCacheHit())
	}
}
