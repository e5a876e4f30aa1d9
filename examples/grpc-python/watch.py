from pharos_client import Watcher
with Watcher("orders", lambda instances: print(instances, flush=True)):
    input("Press Enter to stop. ")
