#include "kernels/runtime/training/safetensors.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <optional>

#include "sim/base/error.h"
#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"

namespace stepcast {
namespace {

static_assert(std::endian::native == std::endian::little, "files hold numbers as they lie here");

constexpr const char* kMetadataKey = "__metadata__";
constexpr std::uint64_t kLengthBytes = 8;

[[noreturn]] void refuse(const std::string& path, const std::string& message) {
  throw Error(ErrorKind::kInput,
              {{.file = path, .message = "is not a safetensors file: " + message}});
}

std::string header_of(const RegularFile& file, const std::string& path) {
  std::uint64_t length = 0;
  if (file.size() < kLengthBytes) refuse(path, "it has less than 8 bytes");
  file.read(0, std::as_writable_bytes(std::span(&length, 1)));
  if (length > file.size() - kLengthBytes || length > kMaxJsonBytes)
    refuse(path, "its first 8 bytes say that the header has " + std::to_string(length) +
                     " bytes, and the file has " + std::to_string(file.size()));
  std::string text(length, '\0');
  file.read(kLengthBytes, std::as_writable_bytes(std::span(text)));
  if (!text.starts_with('{')) refuse(path, "its header does not begin with {");
  return text;
}

/// Returns the number of elements of `shape`, or nothing if a dimension is negative or the size is
/// too large for a file.
std::optional<std::int64_t> elements_of(const std::vector<std::int64_t>& shape) {
  constexpr std::int64_t kMost = std::int64_t{1} << 60;
  std::int64_t product = 1;
  for (const std::int64_t extent : shape) {
    if (extent < 0 || (extent > 0 && product > kMost / extent)) return std::nullopt;
    product *= extent;
  }
  return product;
}

struct Read {
  StoredTensor tensor;
  std::uint64_t end = 0;
};

/// Parses one tensor entry of the header. `data` is the file offset of the data section, and `size`
/// is the file size.
Read read_tensor(const std::string& name, const JsonValue& value, std::uint64_t data,
                 std::uint64_t size) {
  const auto wrong = [&](const std::string& message, ErrorKind kind = ErrorKind::kInput) {
    throw Error(kind, {value.problem(message)});
  };
  Read read{.tensor = {.name = name, .shape = {}}};
  const auto dtype = value.member("dtype"), shape = value.member("shape"),
             offsets = value.member("data_offsets");
  if (!dtype || !shape || !offsets || offsets->elements().size() != 2)
    wrong(": a tensor has \"dtype\", \"shape\" and two \"data_offsets\"");
  if (dtype->as_string() != "F32")
    wrong(": elements are " + dtype->excerpt() + ", and only \"F32\" is read; convert them first",
          ErrorKind::kUnsupported);
  for (const JsonValue& extent : shape->elements())
    read.tensor.shape.push_back(extent.as_integer().value_or(-1));
  const std::int64_t first = offsets->elements()[0].as_integer().value_or(-1),
                     last = offsets->elements()[1].as_integer().value_or(-1);
  const std::optional<std::int64_t> elements = elements_of(read.tensor.shape);
  if (!elements || first < 0 || last < first || last - first != 4 * *elements)
    wrong(": data_offsets " + std::to_string(first) + " to " + std::to_string(last) +
          " are not those of its shape");
  if (static_cast<std::uint64_t>(last) > size - data)
    wrong(": its data extend past the end of the file, which may be truncated");
  read.tensor.begin = data + static_cast<std::uint64_t>(first);
  read.end = data + static_cast<std::uint64_t>(last);
  return read;
}

}  // namespace

std::int64_t StoredTensor::elements() const { return elements_of(shape).value_or(0); }

std::string safetensors_header(const std::vector<StoredTensor>& tensors, const Metadata& metadata) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  json.key(kMetadataKey);
  json.begin_object();
  for (const auto& [key, value] : metadata) json.member(key, value);
  json.end_object();
  std::int64_t offset = 0;
  for (const StoredTensor& tensor : tensors) {
    json.key(tensor.name);
    json.begin_object();
    json.member("dtype", "F32");
    json.key("shape");
    json.begin_array();
    for (const std::int64_t extent : tensor.shape) json.value(extent);
    json.end_array();
    json.key("data_offsets");
    json.begin_array();
    json.value(offset);
    json.value(offset += 4 * tensor.elements());
    json.end_array();
    json.end_object();
  }
  json.end_object();
  std::string text = json.text();
  while (!text.empty() && text.back() == '\n') text.pop_back();
  // Pad the header with spaces, so that the tensor data that follows is 8-byte aligned.
  text.resize((text.size() + 7) / 8 * 8, ' ');
  const std::uint64_t length = text.size();
  std::string header(kLengthBytes, '\0');
  std::memcpy(header.data(), &length, kLengthBytes);
  return header + text;
}

Safetensors::Safetensors(const std::string& path) : file_(path) {
  const std::string text = header_of(file_, path);
  const std::uint64_t data = kLengthBytes + text.size();
  const JsonDocument document = parse_json(text, path);
  std::vector<std::pair<std::uint64_t, std::uint64_t>> stretches;
  for (const std::string& name : document.root().keys()) {
    const JsonValue value = *document.root().member(name);
    if (name == kMetadataKey) {
      for (const std::string& key : value.keys())
        metadata_[key] = value.member(key)->as_string().value_or("");
      continue;
    }
    const Read read = read_tensor(name, value, data, file_.size());
    stretches.emplace_back(read.tensor.begin, read.end);
    tensors_.emplace(name, read.tensor);
  }
  std::ranges::sort(stretches);
  std::uint64_t end = data;
  for (const auto& [first, last] : stretches) {
    if (first != end) refuse(path, "data of its tensors overlap or leave gaps");
    end = last;
  }
  if (end != file_.size()) refuse(path, "there are extra bytes after its last tensor");
}

void Safetensors::read(const StoredTensor& tensor, std::int64_t first,
                       std::span<float> values) const {
  file_.read(tensor.begin + static_cast<std::uint64_t>(first) * sizeof(float),
             std::as_writable_bytes(values));
}

}  // namespace stepcast
