// Reads tar, ZIP, xz, bzip2 and zstd through libarchive [archive_read(3)].
#include <archive.h>
#include <archive_entry.h>

#include <exception>
#include <memory>
#include <utility>

#include "sim/base/input/containers.h"

namespace stepcast {
namespace {

class LibarchiveReader {
 public:
  LibarchiveReader(ByteStream input, Container container)
      : input_(std::move(input)), container_(container) {
    archive* const reader = archive_.get();
    if (container == Container::kTar) {
      archive_read_support_format_tar(reader);
    } else if (container == Container::kZip) {
      archive_read_support_format_zip_streamable(reader);
    } else {
      for (const auto support : {archive_read_support_filter_xz, archive_read_support_filter_bzip2,
                                 archive_read_support_filter_zstd, archive_read_support_format_raw,
                                 archive_read_support_format_empty})
        support(reader);
    }
    checked(archive_read_open(reader, this, nullptr, supply, nullptr));
  }
  LibarchiveReader(const LibarchiveReader&) = delete;

  /// Advances to the next regular file, and returns the name for its stream.
  std::optional<std::string> next_file() {
    archive_entry* entry = nullptr;
    while (checked(archive_read_next_header(archive_.get(), &entry)) != ARCHIVE_EOF) {
      if (container_ == Container::kCompressed) return input_.name();
      if (archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry) != nullptr)
        continue;
      // The path is null if the current locale cannot represent it.
      const char* const path = archive_entry_pathname(entry);
      return input_.name() + "/" + (path != nullptr ? path : "(a name that is not ASCII)");
    }
    return std::nullopt;
  }

  /// Reads the next chunk of the current file into `piece`.
  void read(std::string& piece) {
    piece.resize(kPieceOfStream);
    const la_ssize_t count = archive_read_data(archive_.get(), piece.data(), piece.size());
    if (count < 0) fail_corrupt();
    piece.resize(static_cast<std::size_t>(count));
  }

 private:
  /// The read callback that feeds input to libarchive. An exception must not unwind through the C
  /// library, so it is stored here and rethrown by fail_corrupt().
  static la_ssize_t supply(archive* /*archive*/, void* self, const void** bytes) {
    auto* const reader = static_cast<LibarchiveReader*>(self);
    try {
      reader->input_.read(kPieceOfStream, reader->supplied_);
    } catch (...) {
      reader->input_failure_ = std::current_exception();
      return -1;
    }
    *bytes = reader->supplied_.data();
    return static_cast<la_ssize_t>(reader->supplied_.size());
  }

  int checked(int status) const {
    if (status < ARCHIVE_WARN || status == ARCHIVE_RETRY) fail_corrupt();
    return status;
  }

  [[noreturn]] void fail_corrupt() const {
    if (input_failure_) std::rethrow_exception(input_failure_);
    const char* const reason = archive_error_string(archive_.get());
    input_.fail(std::string("cannot be unpacked: ") +
                (reason != nullptr ? reason : "it is truncated or corrupt") + "; copy it again");
  }

  ByteStream input_;
  Container container_;
  std::string supplied_;
  std::exception_ptr input_failure_;
  std::unique_ptr<archive, int (*)(archive*)> archive_{archive_read_new(), archive_read_free};
};

}  // namespace

ArchiveMembers members_of(ByteStream input, Container container) {
  const auto reader = std::make_shared<LibarchiveReader>(std::move(input), container);
  return [reader]() -> std::optional<ByteStream> {
    const std::optional<std::string> name = reader->next_file();
    if (!name) return std::nullopt;
    return ByteStream(*name, [reader](std::string& piece) { reader->read(piece); });
  };
}

}  // namespace stepcast
