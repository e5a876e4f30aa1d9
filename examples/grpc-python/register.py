from pharos_client import InstanceSpec, Registration
with Registration(InstanceSpec("orders", port=8080)) as registration:
    registration.wait(10)  # DNS answers with it now.
    input("Press Enter to stop. ")
