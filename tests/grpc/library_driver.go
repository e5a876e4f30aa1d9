// Drives the Go library with the commands that tests/support/libraries.py lists.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	pharos "pharos.example/pharos.git/client/go"
)

var (
	agents       pharos.Agents
	registration *pharos.Registration
	watcher      *pharos.Watcher
	healths      = map[string]pharos.Health{"passing": pharos.Passing, "warning": pharos.Warning, "critical": pharos.Critical}
)

func number(word string) int {
	value, err := strconv.Atoi(word)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func describe(err error) string {
	if err == nil {
		return "OK"
	}
	return fmt.Sprintf("%d %s", status.Code(err), status.Convert(err).Message())
}

func run(command string, words []string) string {
	switch command {
	case "token":
		agents.Token = words[0]
	case "register":
		var instances []pharos.InstanceSpec
		for _, port := range words[1:] {
			instances = append(instances, pharos.InstanceSpec{Service: words[0], Port: number(port)})
		}
		registration = pharos.Register(pharos.RegistrationOptions{Agents: agents}, instances...)
	case "set":
		meta := map[string]string{}
		for _, key := range words[2:] {
			meta[key] = "x"
		}
		return describe(registration.Set(pharos.InstanceSpec{Service: words[0], Port: number(words[1]), Meta: meta}))
	case "remove":
		registration.Remove(words[0])
	case "health":
		return describe(registration.SetHealth(words[0], healths[words[1]], strings.Join(words[2:], " ")))
	case "wait":
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(number(words[0]))*time.Millisecond)
		defer cancel()
		return describe(registration.Wait(ctx))
	case "held":
		return strconv.FormatBool(registration.Held())
	case "error":
		return describe(registration.Err())
	case "close":
		if registration != nil {
			registration.Close()
		}
		if watcher != nil {
			watcher.Close()
		}
	case "watch":
		watcher = pharos.Watch(words[0], pharos.WatcherOptions{Agents: agents, Filter: strings.Join(words[1:], " ")})
	case "instances":
		var all []string
		for _, instance := range watcher.Instances() {
			all = append(all, fmt.Sprintf("%s:%d", instance.Address, instance.Port))
		}
		sort.Strings(all)
		return strings.Join(all, " ")
	case "stale":
		return strconv.FormatBool(watcher.Stale())
	case "watch-error":
		return describe(watcher.Err())
	case "xds":
		bootstrap, err := agents.XDSBootstrap()
		if err != nil {
			return describe(err)
		}
		return string(bootstrap)
	default:
		log.Fatalf("unknown command: %s", command)
	}
	return "OK"
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		fmt.Println(strings.ReplaceAll(run(words[0], words[1:]), "\n", " "))
	}
}
