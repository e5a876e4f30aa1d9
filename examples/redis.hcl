# A service with a health check. Put this file in the agent's -config-dir directory.
service {
  name = "redis"
  port = 6379
  tags = ["primary"]
  check {
    tcp      = "localhost:6379"
    interval = "10s"
    timeout  = "1s"
  }
}
