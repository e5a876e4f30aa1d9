// Closing libuv handles, whose memory must last until a later turn of the loop.
#pragma once

#include <uv.h>
#include "base/check.h"

namespace pharos {

// For an object that contains its handle, and whose address is in the handle's `data`: closes the
// handle, and deletes the object once libuv is done with it.
template <typename Owner>
void CloseAndDelete(void* handle) {
  uv_close(static_cast<uv_handle_t*>(handle),
           [](uv_handle_t* closed) { delete static_cast<Owner*>(closed->data); });
}

// A handle that lives apart from its owner, which may therefore end at any time. Callbacks find
// the owner in `data`, which is null after Close. All on the loop's thread.
template <typename Handle>
class UvHandle {
 public:
  UvHandle() = default;
  ~UvHandle() { Close(); }
  UvHandle(const UvHandle&) = delete;
  UvHandle& operator=(const UvHandle&) = delete;

  // Makes a handle, in place of one held before. `init` calls uv_tcp_init or its like on it; what
  // that returns is returned, and there is no handle unless it is 0.
  template <typename Function>
  int Open(void* owner, Function init) {
    Close();
    Handle* handle = new Handle;
    const int error = init(handle);
    if (error != 0) {
      delete handle;
      return error;
    }
    handle->data = owner;
    handle_ = handle;
    return 0;
  }

  // The same where that cannot fail: Init(this, uv_poll_init, loop, fd).
  template <typename... Arguments>
  Handle* Init(void* owner, int (*init)(uv_loop_t*, Handle*, Arguments...), uv_loop_t* loop,
               Arguments... arguments) {
    CHECK(Open(owner, [&](Handle* handle) { return init(loop, handle, arguments...); }) == 0);
    return handle_;
  }

  void Close() {
    if (handle_ == nullptr) return;
    handle_->data = nullptr;
    uv_close(reinterpret_cast<uv_handle_t*>(handle_),
             [](uv_handle_t* closed) { delete reinterpret_cast<Handle*>(closed); });
    handle_ = nullptr;
  }

  Handle* get() const { return handle_; }
  uv_stream_t* stream() const { return reinterpret_cast<uv_stream_t*>(handle_); }
  explicit operator bool() const { return handle_ != nullptr; }

 private:
  Handle* handle_ = nullptr;
};

}  // namespace pharos
