#include "sim/interop/kineto/trace_files.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <limits>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/line_reader.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr std::size_t kPieceBytes = std::size_t{1} << 18;
/// A tar archive consists of blocks, and each file begins with one of header (POSIX ustar).
constexpr std::size_t kTarBlock = 512;

[[noreturn]] void reject_path(const std::string& path, const std::string& message) {
  throw Error(ErrorKind::kInput, {{.file = path, .message = message}});
}

bool is_trace_name(const std::filesystem::path& path) {
  const std::string name = lower_case(path.filename().string());
  return !name.starts_with('.') && is_listed(name, "*.json *.json.gz");
}

bool is_tar_header(const std::string& block) {
  return block.size() == kTarBlock && block.compare(257, 5, "ustar") == 0;
}

/// Reads a trace that consists of `head` and up to `left` further bytes, and counts those off.
TraceEvents read_one(LineReader& reader, const std::string& name, std::string head,
                     std::uint64_t& left, const ReadProgress& progress) {
  std::uint64_t done = 0;
  const auto source = [&](std::string& piece) {
    piece = std::exchange(head, {});
    if (piece.empty()) {
      reader.next_bytes(std::min<std::uint64_t>(left, kPieceBytes), piece);
      left -= piece.size();
    }
    done += piece.size();
    if (progress) progress(name, done);
  };
  return read_trace_events(source, name);
}

/// Returns the number of traces in the archive whose first block is `header`.
int read_archive(LineReader& reader, const std::string& path, std::string header,
                 const std::function<void(TraceEvents)>& take, const ReadProgress& progress) {
  int traces = 0;
  std::string long_name, skipped;
  for (; is_tar_header(header); reader.next_bytes(kTarBlock, header)) {
    std::uint64_t size = 0;
    std::from_chars(&header[124], &header[136], size, 8);
    std::string name = long_name.empty() ? header.substr(0, 100) : std::exchange(long_name, {});
    name.resize(std::min(name.find('\0'), name.size()));
    const char type = header[156];
    std::uint64_t left = size;
    if ((type == '0' || type == '\0') && is_trace_name(name) && !has_control_characters(name)) {
      if (lower_case(name).ends_with(".gz"))
        reject_path(path, "holds the compressed file " + name + "; unpack it, and give the folder");
      take(read_one(reader, std::string(path).append("/").append(name), {}, left, progress));
      ++traces;
    }
    for (left += (kTarBlock - size % kTarBlock) % kTarBlock; left > 0; left -= skipped.size())
      if (!reader.next_bytes(std::min<std::uint64_t>(left, kPieceBytes), skipped))
        reject_path(path, "ends in the middle of a file; copy the archive again");
    if (type == 'L') long_name = skipped;  // GNU tar stores the next file's name as a file.
  }
  return traces;
}

std::vector<std::string> traces_in_folder(const std::string& folder) {
  std::vector<std::string> files;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error))
    if (is_trace_name(entry->path())) files.push_back(entry->path().string());
  if (error)
    throw Error(ErrorKind::kIo, {{.file = folder, .message = "cannot read: " + error.message()}});
  if (files.empty()) reject_path(folder, "has no file that ends in .json or .json.gz");
  std::ranges::sort(files);
  return files;
}

void read_file(const std::string& path, const std::function<void(TraceEvents)>& take,
               const ReadProgress& progress) {
  LineReader reader(path);
  std::string head;
  reader.next_bytes(kTarBlock, head);
  if (!is_tar_header(head)) {
    std::uint64_t unlimited = std::numeric_limits<std::uint64_t>::max();
    take(read_one(reader, path, std::move(head), unlimited, progress));
  } else if (read_archive(reader, path, std::move(head), take, progress) == 0) {
    reject_path(path, "holds no file that ends in .json");
  }
}

}  // namespace

void read_traces(const std::string& path, const std::function<void(TraceEvents)>& take,
                 const ReadProgress& progress) {
  std::error_code absent;
  if (!std::filesystem::is_directory(path, absent)) return read_file(path, take, progress);
  for (const std::string& file : traces_in_folder(path)) read_file(file, take, progress);
}

}  // namespace stepcast
