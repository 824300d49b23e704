#include "sim/apps/interop/kineto/trace_files.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/input/input_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

[[noreturn]] void reject_path(const std::string& path, const std::string& message) {
  throw Error(ErrorKind::kInput, {{.file = path, .message = message}});
}

bool is_trace_name(const std::filesystem::path& path) {
  const std::string name = lower_case(path.filename().string());
  return !name.starts_with('.') &&
         is_listed(name, "*.json *.json.gz *.json.xz *.json.bz2 *.json.zst");
}

TraceEvents read_one(ByteStream bytes, const ReadProgress& progress) {
  ByteStream text = utf8_stream(std::move(bytes));
  std::uint64_t done = 0;
  const auto source = [&](std::string& piece) {
    text.read(kPieceOfStream, piece);
    done += piece.size();
    if (progress) progress(text.name(), done);
  };
  return read_trace_events(source, text.name());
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
  const InputFile file(path);
  if (!file.is_archive()) return take(read_one(file.contents(), progress));
  bool has_trace = false;
  while (const std::optional<ByteStream> member = file.next_member()) {
    if (!is_trace_name(member->name())) continue;
    take(read_one(*member, progress));
    has_trace = true;
  }
  if (!has_trace) reject_path(path, "holds no file that ends in .json");
}

}  // namespace

void read_traces(const std::string& path, const std::function<void(TraceEvents)>& take,
                 const ReadProgress& progress) {
  std::error_code absent;
  if (!std::filesystem::is_directory(path, absent)) return read_file(path, take, progress);
  for (const std::string& file : traces_in_folder(path)) read_file(file, take, progress);
}

}  // namespace stepcast
