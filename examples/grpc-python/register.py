from pharos_client import InstanceSpec, Registration
with Registration(InstanceSpec("orders", port=8080)):
    input("Press Enter to stop. ")
