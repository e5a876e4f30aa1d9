package pharos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"math"
	"net"
	"os"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const tokenKey = "x-consul-token"

var (
	addressPattern = regexp.MustCompile(`^(?:(https?)://)?([^/]+:(\d+))/?$`)
	hostPattern    = regexp.MustCompile(`^([\w-]+\.)*\d*[A-Za-z_-][\w-]*\.?$`)
	tokenPattern   = regexp.MustCompile(`^[ -~]*$`)
	mountPattern   = regexp.MustCompile(`(?m)^.*([0-9a-f]{64}).* /etc/hostname `)
)

// Agents says where the agents are and how to authenticate. What is not set here comes from the
// environment.
type Agents struct {
	Addresses []string // In order of preference, the local agent first.
	Token     string
	TLS       *tls.Config // Replaces the TLS variables.
}

// XDSBootstrap returns a value for GRPC_XDS_BOOTSTRAP_CONFIG, with these agents and this token.
func (a Agents) XDSBootstrap() ([]byte, error) {
	if a.TLS != nil {
		return nil, misconfigured("a tls.Config cannot be written to an xDS bootstrap; set the TLS variables instead")
	}
	type object = map[string]any
	files, nodeMetadata := object{}, object{}
	for key, name := range map[string]string{"ca_certificate_file": caVariable(),
		"certificate_file": variable("CLIENT_CERT"), "private_key_file": variable("CLIENT_KEY")} {
		if name != "" {
			files[key] = os.Getenv(name)
		}
	}
	var servers []object
	for _, address := range a.addresses() {
		to, err := parseAddress(address)
		if err != nil {
			return nil, err
		}
		creds := object{"type": "insecure"}
		if to.secure {
			creds = object{"type": "tls", "config": files}
		}
		if to.network == "tcp" {
			address = to.address
		}
		servers = append(servers, object{"server_uri": address, "channel_creds": []object{creds},
			"server_features": []string{"xds_v3"}})
	}
	token, err := a.token()
	if err != nil {
		return nil, err
	}
	if token != "" {
		nodeMetadata[tokenKey] = token
	}
	host, _ := os.Hostname() // Only for the agent's log.
	return json.Marshal(object{"xds_servers": servers,
		"node": object{"id": host, "locality": object{}, "metadata": nodeMetadata}})
}

func misconfigured(format string, values ...any) error {
	return status.Errorf(codes.FailedPrecondition, format, values...)
}

func firstSet(names ...string) string {
	for _, name := range names {
		if os.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// variable returns the name of the variable that is set, or an empty string.
func variable(suffix string) string { return firstSet("PHAROS_"+suffix, "CONSUL_"+suffix) }

func caVariable() string { return firstSet(variable("GRPC_CACERT"), variable("CACERT")) }

// serviceAddress returns the address that the environment states for instances, or an empty string.
func serviceAddress() (string, error) {
	address := os.Getenv("PHAROS_SERVICE_ADDRESS")
	if ip := net.ParseIP(address); address == "" || ip != nil && !ip.IsUnspecified() || hostPattern.MatchString(address) {
		return address, nil
	}
	return "", misconfigured("PHAROS_SERVICE_ADDRESS is %q; "+
		"expected an IP address or a host name, without a port, and neither 0.0.0.0 nor ::", address)
}

func readFile(name string) ([]byte, error) {
	content, err := os.ReadFile(os.Getenv(name))
	if err != nil {
		return nil, misconfigured("cannot read %s: %v", name, err)
	}
	return content, nil
}

func (a Agents) addresses() []string {
	given := strings.Join(a.Addresses, ",")
	if given == "" {
		given = os.Getenv(variable("GRPC_ADDR"))
	}
	if listed := strings.Fields(strings.ReplaceAll(given, ",", " ")); len(listed) > 0 {
		return listed
	}
	if variable("GRPC_CACERT") != "" {
		return []string{"127.0.0.1:8503"}
	}
	return []string{"127.0.0.1:8502"}
}

func (a Agents) token() (string, error) {
	name := firstSet("PHAROS_HTTP_TOKEN_FILE", "PHAROS_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE", "CONSUL_HTTP_TOKEN")
	token := a.Token
	if token == "" && strings.HasSuffix(name, "FILE") {
		content, err := readFile(name)
		if err != nil {
			return "", err
		}
		token = strings.TrimSpace(string(content))
	} else if token == "" {
		token = os.Getenv(name)
	}
	if !tokenPattern.MatchString(token) {
		return "", misconfigured("the token has invalid characters; expected printable ASCII")
	}
	return token, nil
}

type endpoint struct {
	network, address string
	secure           bool
}

func parseAddress(address string) (endpoint, error) {
	if path := strings.TrimPrefix(address, "unix:"); path != address {
		return endpoint{"unix", strings.TrimPrefix(path, "//"), false}, nil
	}
	found := addressPattern.FindStringSubmatch(address)
	if found == nil {
		return endpoint{}, misconfigured("the address is %q; expected HOST:PORT, https://HOST:PORT or unix:///PATH", address)
	}
	scheme, port := found[1], found[3]
	implied := variable("GRPC_CACERT") != "" || port == "8503" && variable("CACERT") != ""
	return endpoint{"tcp", found[2], scheme == "https" || scheme == "" && implied}, nil
}

func tlsFromEnvironment() (*tls.Config, error) {
	config := &tls.Config{ServerName: os.Getenv(variable("TLS_SERVER_NAME"))}
	if name := caVariable(); name != "" {
		content, err := readFile(name)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(content) {
			return nil, misconfigured("%s is %s; expected a file with a PEM certificate", name, os.Getenv(name))
		}
	}
	certificate, key := variable("CLIENT_CERT"), variable("CLIENT_KEY")
	if (certificate == "") != (key == "") {
		return nil, misconfigured("only %s is set; expected both a client certificate and its key", certificate+key)
	}
	if certificate != "" {
		pair, err := tls.LoadX509KeyPair(os.Getenv(certificate), os.Getenv(key))
		if err != nil {
			return nil, misconfigured("cannot read %s and %s: %v", certificate, key, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// call runs use with a new connection, and a context that carries the token. A new connection
// reads renewed certificates, and skips gRPC's long reconnect delays.
func (a Agents) call(ctx context.Context, address string, use func(context.Context, *grpc.ClientConn) error) error {
	to, err := parseAddress(address)
	if err != nil {
		return err
	}
	token, err := a.token()
	if err != nil {
		return err
	}
	if token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, tokenKey, token)
	}
	config := a.TLS
	if config == nil && to.secure {
		if config, err = tlsFromEnvironment(); err != nil {
			return err
		}
	}
	security := grpc.WithInsecure() // Debian 12's gRPC does not have its replacement.
	if config != nil {
		security = grpc.WithTransportCredentials(credentials.NewTLS(config))
	}
	pings := keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 20 * time.Second}
	if len(a.addresses()) > 1 {
		pings.Timeout = 5 * time.Second // With one agent, there is no reason to give up on it early.
	}
	authority := to.address
	if to.network == "unix" {
		authority = "localhost"
	}
	// This dialer ignores the proxy variables.
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, to.network, to.address)
	}
	conn, err := grpc.Dial("passthrough:///"+authority, security, grpc.WithContextDialer(dial),
		grpc.WithKeepaliveParams(pings), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	if err != nil {
		return err
	}
	defer conn.Close()
	return use(ctx, conn)
}

// containerID returns the ID of this container, or an empty string. Container engines mount
// /etc/hostname from a folder that is named for it.
func containerID() (id string) {
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for _, found := range mountPattern.FindAllSubmatch(mounts, -1) {
		id = string(found[1])
	}
	return id
}

// machineAddresses returns up to 256 IP addresses of this machine, or none if a sandbox hides them.
// It omits those of Kubernetes Services, which every node with IPVS has.
func machineAddresses() (found []string) {
	shared := map[string]bool{}
	if link, err := net.InterfaceByName("kube-ipvs0"); err == nil {
		addresses, _ := link.Addrs()
		for _, each := range addresses {
			shared[each.String()] = true
		}
	}
	all, _ := net.InterfaceAddrs()
	for _, each := range all {
		if network, ok := each.(*net.IPNet); ok && !shared[each.String()] && len(found) < 256 {
			found = append(found, network.IP.String())
		}
	}
	return found
}

// localAddress returns this machine's address on the route to an agent, or on the default route if
// the agent is at a loopback address or a Unix socket. It is empty if there is none.
func localAddress(ctx context.Context, address string) string {
	// Documentation addresses (RFC 5737, RFC 3849) select the default route.
	targets := []string{"192.0.2.1:9", "[2001:db8::1]:9"}
	if to, err := parseAddress(address); err == nil && to.network == "tcp" {
		targets = append([]string{to.address}, targets...)
	}
	loopback := ""
	for _, target := range targets {
		probe, err := new(net.Dialer).DialContext(ctx, "udp", target) // Nothing is sent.
		if err != nil {
			continue
		}
		own := probe.LocalAddr().(*net.UDPAddr).IP
		probe.Close()
		if !own.IsLoopback() {
			return own.String()
		}
		loopback = own.String()
	}
	return loopback
}
