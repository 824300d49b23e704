#include "sim/apps/interop/importers/data_sets/file_formats.h"

#include <algorithm>
#include <limits>

#include "sim/apps/interop/importers/data_sets/record_fields.h"
#include "sim/base/error.h"
#include "sim/base/input/input_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

struct FileSignature {
  std::string_view start, name;
};
constexpr FileSignature kBinaryDataFormats[] = {{"PAR1", "Parquet"},
                                                {"ARROW1", "Arrow"},
                                                {"\xff\xff\xff\xff", "Arrow"},
                                                {"\x93NUMPY", "a NumPy array"},
                                                {"\x89HDF", "HDF5"},
                                                {"SQLite format", "SQLite"},
                                                {"Obj\x01", "Avro"},
                                                {"\x80\x04", "a Python pickle"},
                                                {"\x80\x05", "a Python pickle"},
                                                {"MMIDIDX", "an indexed data set of Megatron-LM"}};
constexpr FileSignature kFilesWithoutData[] = {
    {"version https://git-lfs", "is a Git LFS pointer, not the data; run `git lfs pull`"},
    {"<!DOCTYPE", "is a web page, not the data; download the raw file"},
    {"<!doctype", "is a web page, not the data; download the raw file"},
    {"<html", "is a web page, not the data; download the raw file"},
    {"//", "begins with a comment, which JSON does not allow; remove it"},
    {"/*", "begins with a comment, which JSON does not allow; remove it"}};

[[noreturn]] void reject_binary_format(const std::string& file, std::string_view name) {
  throw Error(ErrorKind::kUnsupported,
              {{.file = file,
                .message = "is " + std::string(name) +
                           ", which is not supported; save the samples as JSONL, as "
                           "Dataset.to_json() does, or their lengths as one number a line",
                .unsupported = true}});
}

void reject_unread_formats(const std::string& file) {
  if (file.ends_with(".parquet")) reject_binary_format(file, "Parquet");
  if (file.ends_with(".arrow")) reject_binary_format(file, "Arrow");
  ByteStream bytes = InputFile(file, std::numeric_limits<std::uint64_t>::max()).contents();
  const std::string_view head = bytes.peek(64);
  for (const auto& [start, name] : kBinaryDataFormats)
    if (head.starts_with(start)) reject_binary_format(file, name);
  for (const auto& [start, message] : kFilesWithoutData)
    if (head.starts_with(start)) bytes.fail(std::string(message));
}

}  // namespace

ByteStream text_of_data_file(const std::string& file) {
  return utf8_stream(InputFile(file, std::numeric_limits<std::uint64_t>::max()).contents());
}

DataFormat data_format_of(const std::string& file) {
  reject_unread_formats(file);
  ByteStream text = text_of_data_file(file);
  std::string head(text.peek(kMaxLineBytes));
  std::erase_if(head, [](char c) { return c == ' ' || c == '\t' || c == '\r'; });
  const std::vector<std::string> lines = split_at(head, "\n");
  if (lines.empty()) return DataFormat::kOther;
  const std::string& first = lines.front();
  if (lines.size() > 1 && first.starts_with('#') && lines[1].starts_with('{'))
    text.fail("begins with a comment, which JSON does not allow; remove it");
  if (lines.size() > 1 && first.ends_with(']') && lines[1].starts_with('[') &&
      (!first.starts_with("[{") ||
       is_listed(first, R"([{"role"* [{"content"* [{"from"* [{"value"*)")))
    return DataFormat::kLinesOfLists;
  std::erase(head, '\n');
  if (is_listed(head, R"({* [{* [[* ["*)")) return DataFormat::kRecords;
  const std::vector<std::string> columns = split_at(first, ",;\"");
  const bool has_texts =
      std::ranges::count(columns, "length") == 0 && std::ranges::any_of(columns, may_hold_text);
  return has_texts ? DataFormat::kTextTable : DataFormat::kOther;
}

}  // namespace stepcast
