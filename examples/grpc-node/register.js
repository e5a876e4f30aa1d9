// Registers a service for as long as this program runs. usage: node register.js SERVICE PORT [AGENT]
// Needs `npm install` in this folder, once.
const path = require("path");
const grpc = require("@grpc/grpc-js");
const loader = require("@grpc/proto-loader");

const [service, port, agent = "127.0.0.1:8502"] = process.argv.slice(2);
const proto = loader.loadSync(path.join(__dirname, "../../proto/discovery.proto"), { keepCase: true });
const { Registration } = grpc.loadPackageDefinition(proto).pharos.discovery.v1;

// With gRPC's own settings a program may be back minutes after its agent.
const client = new Registration(agent, grpc.credentials.createInsecure(), {
  "grpc.initial_reconnect_backoff_ms": 100, "grpc.max_reconnect_backoff_ms": 1000,
  "grpc.keepalive_time_ms": 10000, "grpc.keepalive_timeout_ms": 20000,
  "grpc.enable_http_proxy": 0,  // A proxy in the environment does not lead to the agent.
});
let leaseId = "";

// Holds the registration, and comes back whenever the agent does.
function hold() {
  const stream = client.Hold();
  stream.on("data", ({ opened }) => {
    if (!opened) return;
    leaseId = opened.lease_id;
    console.log(`${service} registered at index ${opened.index}`);
  });
  stream.on("error", () => {});  // It is told as the status, too.
  stream.on("status", ({ code, details }) => {
    console.log(`not registered: ${grpc.status[code]}: ${details}`);
    // These would be said again.
    if ([grpc.status.INVALID_ARGUMENT, grpc.status.ABORTED].includes(code)) process.exit(1);
    setTimeout(hold, 200);
  });
  stream.write({ open: { lease_id: leaseId, instances: [{ service, port: Number(port) }] } });
}

hold();
