package main

import pharos "pharos.example/pharos.git/client/go"

func main() {
	registration := pharos.Register(pharos.RegistrationOptions{}, pharos.InstanceSpec{Service: "orders", Port: 8080})
	defer registration.Close()
	select {} // Serve requests here.
}
