// Reads xz, bzip2, zstd and ZIP through libarchive 3 [archive_read(3)]. Its functions are resolved
// at run time with dlsym(), so that stepcast builds and links without the library.
#include <dlfcn.h>
#include <sys/stat.h>
#include <sys/types.h>

#include <exception>
#include <memory>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/input/containers.h"

namespace stepcast {
namespace {

/// The values of ARCHIVE_EOF and ARCHIVE_WARN in archive.h. Return codes below ARCHIVE_WARN are
/// errors.
constexpr int kEndOfArchive = 1, kArchiveWarning = -20;

class LibarchiveReader {
 public:
  /// `format` is "ZIP" or the name of one of libarchive's filters.
  LibarchiveReader(ByteStream input, std::string format)
      : input_(std::move(input)), format_(std::move(format)) {
    static void* const library = ::dlopen("libarchive.so.13", RTLD_NOW | RTLD_LOCAL);
    library_ = library;
    if (library_ == nullptr) fail_unsupported("libarchive is not installed (Debian: libarchive13)");
    archive_ = call<void*>("archive_read_new");
  }
  ~LibarchiveReader() { call<int>("archive_read_free", archive_); }
  LibarchiveReader(const LibarchiveReader&) = delete;
  LibarchiveReader& operator=(const LibarchiveReader&) = delete;

  void open() {
    const auto enable = [&](const std::string& what) {
      // Treat a warning as a failure too: it means that libarchive would run an external program to
      // decode the format.
      if (call<int>(("archive_read_support_" + what).c_str(), archive_) != 0)
        fail_unsupported("this libarchive was built without it");
    };
    if (format_ == "ZIP") {
      enable("format_zip_streamable");
    } else {
      enable("filter_" + format_);
      enable("format_raw");
      enable("format_empty");
    }
    void* const none = nullptr;
    checked(call<int>("archive_read_open", archive_, this, none, &supply, none));
  }

  /// Advances to the next regular file, and returns its path.
  std::optional<std::string> next_file() {
    void* entry = nullptr;
    while (checked(call<int>("archive_read_next_header", archive_, &entry)) != kEndOfArchive) {
      if (call<mode_t>("archive_entry_filetype", entry) != S_IFREG) continue;
      const char* const path = call<const char*>("archive_entry_pathname", entry);
      // libarchive returns null for a name that the current locale cannot represent, so use a
      // placeholder.
      return path != nullptr ? path : "(a name that is not ASCII)";
    }
    return std::nullopt;
  }

  /// Reads the next chunk of the current file into `piece`.
  void read(std::string& piece) {
    piece.resize(kPieceOfStream);
    const auto count = call<ssize_t>("archive_read_data", archive_, piece.data(), piece.size());
    if (count < 0) fail_corrupt();
    piece.resize(static_cast<std::size_t>(count));
  }

 private:
  template <typename Result, typename... Arguments>
  Result call(const char* function, Arguments... arguments) const {
    return reinterpret_cast<Result (*)(Arguments...)>(::dlsym(library_, function))(arguments...);
  }

  /// The read callback that feeds input to libarchive. An exception must not unwind through the C
  /// library, so it is stored here and rethrown by fail_corrupt().
  static ssize_t supply(void* /*archive*/, LibarchiveReader* reader, const void** bytes) {
    try {
      reader->input_.read(kPieceOfStream, reader->supplied_);
    } catch (...) {
      reader->input_failure_ = std::current_exception();
      return -1;
    }
    *bytes = reader->supplied_.data();
    return static_cast<ssize_t>(reader->supplied_.size());
  }

  int checked(int status) const {
    if (status < kArchiveWarning) fail_corrupt();
    return status;
  }

  [[noreturn]] void fail_corrupt() const {
    if (input_failure_) std::rethrow_exception(input_failure_);
    const char* const reason = call<const char*>("archive_error_string", archive_);
    input_.fail("cannot be read as " + format_ + ": " +
                (reason != nullptr ? reason : "it is truncated or corrupt") + "; copy it again");
  }

  [[noreturn]] void fail_unsupported(const std::string& reason) const {
    throw Error(ErrorKind::kUnsupported, {{.file = input_.name(),
                                           .message = "is compressed with " + format_ + ", and " +
                                                      reason + "; unpack the file first"}});
  }

  ByteStream input_;
  std::string format_, supplied_;
  std::exception_ptr input_failure_;
  void* library_ = nullptr;
  void* archive_ = nullptr;
};

ArchiveMembers libarchive_members(ByteStream input, const std::string& format) {
  const std::string name = input.name();
  const auto reader = std::make_shared<LibarchiveReader>(std::move(input), format);
  reader->open();
  return [reader, name, has_paths = format == "ZIP"]() -> std::optional<ByteStream> {
    const std::optional<std::string> path = reader->next_file();
    if (!path) return std::nullopt;
    return ByteStream(has_paths ? name + "/" + *path : name,
                      [reader](std::string& piece) { reader->read(piece); });
  };
}

}  // namespace

ByteStream libarchive_contents(ByteStream compressed, const std::string& format) {
  const ByteStream empty(compressed.name(), nullptr);
  return libarchive_members(std::move(compressed), format)().value_or(empty);
}

ArchiveMembers zip_members(ByteStream archive) {
  return libarchive_members(std::move(archive), "ZIP");
}

}  // namespace stepcast
