#include "tools/cli/serve/uploads.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <fstream>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/base/plain_text.h"

namespace stepcast::cli {
namespace {

constexpr std::size_t kUploadIdDigits = 32;
constexpr std::uint64_t kMaxUploadedBytes = std::uint64_t{256} << 20;
/// Each uploaded chunk counts as at least this many bytes toward kMaxUploadedBytes. The byte limit
/// therefore also limits the number of files.
constexpr std::uint64_t kDiskBlockBytes = 4096;

[[noreturn]] void reject_upload(const std::string& message) {
  throw Error(ErrorKind::kInput, message);
}

std::string decode_base64(std::string_view text) {
  constexpr std::string_view kDigits =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  std::string bytes;
  std::uint32_t bits = 0, num_bits = 0;
  for (const char letter : text.substr(0, text.find('='))) {
    const std::size_t digit = kDigits.find(letter);
    if (digit == std::string_view::npos) reject_upload("The uploaded data is not base64.");
    bits = (bits << 6) | static_cast<std::uint32_t>(digit);
    num_bits += 6;
    if (num_bits < 8) continue;
    num_bits -= 8;
    bytes += static_cast<char>((bits >> num_bits) & 0xFF);
  }
  return bytes;
}

void require_upload_name(const std::string& name) {
  const bool is_plain = std::ranges::all_of(name, [](char letter) {
    const auto byte = static_cast<unsigned char>(letter);
    return std::isalnum(byte) != 0 || byte >= 0x80 || letter == '.' || letter == '_' ||
           letter == '-';
  });
  if (!is_plain || name.size() > 255 || name.find_first_of(".-") == 0 ||
      !is_listed(name, "*.json *.capture.gz *.log *.out *.err *.txt *log.jsonl"))
    reject_upload(name +
                  " cannot be uploaded. The page takes scenarios (.json), captured steps "
                  "(.capture.gz) and logs (.log, .out, .err, .txt), and no scripts.");
}

/// Throws if a string in `value` could refer to a file outside the upload's folder, that is, if it
/// is an absolute path or has a ".." component.
void require_local_paths(const JsonValue& value) {
  if (value.is_array())
    for (const JsonValue& element : value.elements()) require_local_paths(element);
  if (value.is_object())
    for (const std::string& key : value.keys())
      if (const JsonValue member = *value.member(key);
          !member.is_string() ||
          !is_listed(key, "source comment description best_model_checkpoint"))
        require_local_paths(member);
  const std::string text = value.as_string().value_or("");
  if (text.starts_with('/') || std::ranges::count(split_at(text, "/"), "..") > 0)
    throw Error(ErrorKind::kInput,
                {value.problem("= " + value.excerpt() +
                               ": an upload can refer only to files that are uploaded with it")});
}

/// Parses an uploaded file, and returns nothing if it is not JSON. The extension is ignored, since
/// a scenario can refer to a file of any name.
std::optional<JsonValue> json_of_upload(const std::string& file) {
  try {
    return read_json_file(file).root();
  } catch (const Error&) {
    return std::nullopt;
  }
}

}  // namespace

std::string Uploads::path(const std::string& id) {
  if (id.size() != kUploadIdDigits || id.find_first_not_of("0123456789abcdef") != std::string::npos)
    reject_upload("The ID of an upload must have 32 hexadecimal digits.");
  if (!root_) root_.emplace("uploads");
  return root_->file(id);
}

void Uploads::append(const std::string& id, const std::string& name, const std::string& base64) {
  require_upload_name(name);
  if (checked_.contains(id)) reject_upload("An upload cannot change once it has been used.");
  const std::string bytes = decode_base64(base64), upload = path(id);
  bytes_ += std::max<std::uint64_t>(bytes.size(), kDiskBlockBytes);
  if (bytes_ > kMaxUploadedBytes)
    reject_upload("The uploads exceed 256 MiB. Restart stepcast serve to remove them.");
  std::filesystem::create_directory(upload);
  std::ofstream file(upload + "/" + name, std::ios::binary | std::ios::app);
  if (!(file << bytes << std::flush)) throw Error(ErrorKind::kIo, name + " cannot be stored.");
}

std::string Uploads::folder(const std::string& id) {
  std::string upload = path(id);
  if (checked_.contains(id)) return upload;
  if (!std::filesystem::exists(upload))
    reject_upload("The server no longer has the uploaded files. Upload them again.");
  for (const auto& file : std::filesystem::directory_iterator(upload))
    if (const auto json = json_of_upload(file.path())) require_local_paths(*json);
  checked_.insert(id);
  return upload;
}

std::string Uploads::scenario(const std::string& id) {
  std::vector<std::string> scenarios;
  for (const auto& file : std::filesystem::directory_iterator(folder(id)))
    if (file.path().extension() == ".json") scenarios.push_back(file.path());
  if (scenarios.size() != 1) reject_upload("Upload exactly one scenario, as a .json file.");
  return scenarios.front();
}

std::string Uploads::without_folders(std::string text) const {
  if (!root_) return text;
  const std::string root = root_->file("");
  for (std::size_t at = text.find(root); at != std::string::npos; at = text.find(root, at)) {
    text.erase(at, root.size() + kUploadIdDigits);
    if (text[at] == '/')
      text.erase(at, 1);
    else
      text.insert(at, "the upload");
  }
  return text;
}

}  // namespace stepcast::cli
