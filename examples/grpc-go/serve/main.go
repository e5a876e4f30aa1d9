package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	pharos "pharos.example/pharos.git/client/go"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	listener, err := net.Listen("tcp", ":8080")
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{}
	go server.Serve(listener)
	registration := pharos.Register(pharos.RegistrationOptions{}, pharos.InstanceSpec{Service: "orders", Port: 8080})

	<-stop
	registration.Close()
	time.Sleep(time.Second)
	server.Shutdown(context.Background())
}
