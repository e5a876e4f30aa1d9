"""The guide to finding services, with its blocks for the real grpcurl."""
import os

from tests import support
from tests.e2e.docs import finding_services_guide_test
from tests.support import namespace


class WithGrpcurl(finding_services_guide_test.FindingServices):
    targets = {"", "grpcurl"}
    path = f"{support.ROOT}/build-packages/grpcurl/bin:{os.environ['PATH']}"


if __name__ == "__main__":
    namespace.enter()
    support.main()
