package main

import (
	"fmt"

	pharos "pharos.example/pharos.git/client/go"
)

func main() {
	watcher := pharos.Watch("orders", pharos.WatcherOptions{OnChange: func(all []pharos.Instance) { fmt.Println(all) }})
	defer watcher.Close()
	select {}
}
