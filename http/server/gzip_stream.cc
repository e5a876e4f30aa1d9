#include "http/server/gzip_stream.h"

#include <string>
#include <utility>

#include "base/check.h"
#include "base/storage/gzip.h"

namespace pharos::http {
namespace {

class GzipStream : public BodyStream, public std::enable_shared_from_this<GzipStream> {
 public:
  GzipStream(std::shared_ptr<BodyStream> plain, PoolTasks& tasks,
             std::shared_ptr<MemoryShare> share)
      : plain_(std::move(plain)), tasks_(tasks) {
    work_->share = std::move(share);
  }

  void Next(std::function<void(Piece)> done) override {
    if (is_finished_) return done("");
    plain_->Next([this, done = std::move(done)](Piece piece) {
      if (!piece.ok()) return done(std::move(piece));
      is_finished_ = piece->empty();
      work_->share->ForceResize(GzipWriter::kMemoryBytes + piece->size());
      work_->plain = *std::move(piece);
      tasks_.Run(
          PoolTasks::Length::kShort, [work = work_] { work->Compress(); },
          [weak = weak_from_this(), done] {
            const std::shared_ptr<GzipStream> self = weak.lock();
            if (self == nullptr) return;
            std::string packed = std::exchange(self->work_->packed, {});
            packed.empty() ? self->Next(done) : done(std::move(packed));
          });
    });
  }

 private:
  // It belongs to the pool while a piece is compressed.
  struct Work {
    void Compress() {
      const ByteSink append = [this](std::string_view bytes) {
        packed += bytes;
        return absl::OkStatus();
      };
      CHECK((plain.empty() ? writer.Finish(append) : writer.Write(plain, append)).ok());
      std::string().swap(plain);
    }

    std::shared_ptr<MemoryShare> share;
    GzipWriter writer;
    std::string plain, packed;
  };

  const std::shared_ptr<BodyStream> plain_;
  PoolTasks& tasks_;
  const std::shared_ptr<Work> work_ = std::make_shared<Work>();
  bool is_finished_ = false;
};

}  // namespace

std::shared_ptr<BodyStream> MakeGzipStream(std::shared_ptr<BodyStream> plain, PoolTasks& tasks,
                                           std::shared_ptr<MemoryShare> share) {
  if (!share->TryResize(GzipWriter::kMemoryBytes)) return nullptr;
  return std::make_shared<GzipStream>(std::move(plain), tasks, std::move(share));
}

}  // namespace pharos::http
