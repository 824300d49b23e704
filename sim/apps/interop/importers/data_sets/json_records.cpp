#include "sim/apps/interop/importers/data_sets/json_records.h"

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

#include "sim/apps/interop/importers/data_sets/record_fields.h"
#include "sim/base/error.h"
#include "sim/base/input/input_file.h"
#include "sim/base/json_document.h"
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

bool is_base64_url(std::string_view text) {
  return text.starts_with("data:") && text.substr(0, 64).find(";base64,") != std::string_view::npos;
}

/// Returns whether `text` looks like a base64-encoded file, such as an embedded image.
bool is_base64_file(std::string_view text) {
  constexpr std::size_t kShortestFile = 1024, kChecked = 256;
  if (text.size() < kShortestFile) return false;
  text = text.substr(text.size() / 2, kChecked);
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  return std::ranges::all_of(text,
                             [&](char c) {
                               return is_digit(c) || (c >= 'A' && c <= 'z') || c == '+' || c == '/';
                             }) &&
         std::ranges::any_of(text, is_digit);
}

/// Splits a file into records by tracking brackets and quotes, and estimates the size of each
/// record's training text.
class RecordSplitter {
 public:
  RecordSplitter(const std::string& file, std::size_t index, std::int64_t first,
                 RecordSampler& sampler)
      : file_(file),
        has_lines_of_lists_(data_format_of(file) == DataFormat::kLinesOfLists),
        record_{.file = index},
        sampler_(sampler),
        first_(first) {}

  void add(std::string_view piece) {
    while (!piece.empty()) {
      std::size_t size = 1;
      if (string_start_ > 0)
        size = add_to_string(piece);
      else
        add_letter(piece.front());
      piece.remove_prefix(size);
      if (record_.text.size() > kMaxJsonBytes)
        reject(record_.line,
               "has a record of more than 64 MiB; write each sample as one object, as "
               "to_json(orient=\"records\", lines=True) does");
    }
  }

  /// Checks that the file is neither truncated nor empty, and returns the number of records.
  std::int64_t finish() const {
    if (!record_.text.empty()) reject(record_.line, "ends inside the record that begins here");
    if (is_in_list_) reject(line_, "ends inside its list, so it may be cut off");
    if (records_ == 0) reject(0, "has no samples");
    return records_;
  }

 private:
  void add_letter(char letter) {
    if (letter == '\n' && line_ < std::numeric_limits<int>::max()) ++line_;
    if (depth_ == 0 && !begins_record(letter)) return skip(letter);
    if (depth_ == 0) record_.line = line_;
    record_.text += letter;
    if (is_in_text_field_ && letter > ' ') ++record_.text_bytes;
    if (letter == '"') string_start_ = record_.text.size();
    if (letter == ':' && depth_ == 1) is_in_text_field_ = is_text_key(last_string_);
    if (letter == '{' || letter == '[') ++depth_;
    if ((letter == '}' || letter == ']') && --depth_ == 0) end_record();
  }

  bool begins_record(char letter) const {
    return letter == '{' || (letter == '"' && is_in_list_) ||
           (letter == '[' && (is_in_list_ || has_lines_of_lists_));
  }

  /// Appends `piece`, up to and including its first quote, to the JSON string being read. An
  /// unescaped quote ends the string. Returns the number of bytes consumed.
  std::size_t add_to_string(std::string_view piece) {
    std::string& text = record_.text;
    const std::size_t quote = piece.find('"');
    text += piece.substr(0, quote);
    if (quote == std::string_view::npos) return piece.size();
    const std::size_t backslashes = text.size() - 1 - text.find_last_not_of('\\');
    if (backslashes % 2 == 0)
      end_string();
    else
      text += '"';
    return quote + 1;
  }

  void end_string() {
    std::string& text = record_.text;
    const std::size_t start = std::exchange(string_start_, 0);
    if (is_base64_url(std::string_view(text).substr(start))) text.resize(text.find(',', start));
    const std::string_view string = std::string_view(text).substr(start);
    if (is_in_text_field_ && !is_base64_file(string)) record_.text_bytes += std::ssize(string);
    if (depth_ == 1) last_string_ = string.substr(0, kLongestKey);
    text += '"';
    if (depth_ == 0) end_record();
  }

  /// Returns whether the record field `key` may hold training text. Results are cached, since all
  /// records repeat the same keys.
  bool is_text_key(const std::string& key) {
    constexpr std::size_t kMaxKeys = 1000;
    if (const auto known = text_keys_.find(key); known != text_keys_.end()) return known->second;
    const bool is_text = may_hold_text(key);
    if (text_keys_.size() < kMaxKeys) text_keys_.emplace(key, is_text);
    return is_text;
  }

  void end_record() {
    if (first_ == 0 || records_ < first_) {
      sampler_.add(record_);
      ++records_;
    }
    record_.text.clear();
    record_.text_bytes = 0;
    is_in_text_field_ = true;
  }

  /// Consumes a character between records. Byte order marks are allowed there, since concatenated
  /// files may each begin with one.
  void skip(char letter) {
    if (letter == (is_in_list_ ? ']' : '['))
      is_in_list_ = !is_in_list_;
    else if (std::string_view(" \t\r\n,\xEF\xBB\xBF").find(letter) == std::string_view::npos)
      reject(line_, "has text outside of its records; write each sample as one JSON object");
  }

  [[noreturn]] void reject(int line, const std::string& message) const {
    throw Error(ErrorKind::kInput, {{.file = file_, .line = line, .message = message}});
  }

  static constexpr std::size_t kLongestKey = 32;
  const std::string& file_;
  const bool has_lines_of_lists_;
  JsonRecord record_;
  RecordSampler& sampler_;
  const std::int64_t first_;
  std::map<std::string, bool> text_keys_;
  /// The most recent string at the record's top level. When a ':' follows, this is the field's key.
  std::string last_string_;
  /// The offset in record_.text at which the current string starts, or 0 outside a string.
  std::size_t string_start_ = 0;
  std::int64_t records_ = 0;
  int line_ = 1, depth_ = 0;
  bool is_in_list_ = false, is_in_text_field_ = true;
};

/// Opens `file` as a stream of decompressed text, with no size limit. Throws the same errors as
/// InputFile.
ByteStream text_of_data_file(const std::string& file) {
  return utf8_stream(InputFile(file, std::numeric_limits<std::uint64_t>::max()).contents());
}

}  // namespace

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

void RecordSampler::Stratum::add(std::uint64_t key, std::int64_t number, const JsonRecord& record) {
  // Limit the total size of the kept records to bound the tokenization time. A dataset with long
  // records therefore gets a smaller sample.
  constexpr std::size_t kMaxBytes = std::size_t{32} << 20;
  if (key >= limit) return;
  kept.emplace(key, Numbered{number, record});
  bytes += record.text.size();
  while (kept.size() > most || (bytes > kMaxBytes && kept.size() > least)) {
    const auto last = std::prev(kept.end());
    limit = last->first;
    bytes -= last->second.second.text.size();
    kept.erase(last);
  }
}

void RecordSampler::add(const JsonRecord& record) {
  random_.add(keys_(), total_, record);
  longest_.add(
      static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max() - record.text_bytes),
      total_, record);
  ++total_;
}

std::vector<JsonRecord> RecordSampler::take() && {
  std::map<std::int64_t, JsonRecord> ordered;
  for (auto& [key, numbered] : longest_.kept) ordered.insert(std::move(numbered));
  std::erase_if(random_.kept,
                [&](const auto& entry) { return ordered.contains(entry.second.first); });
  const auto others = static_cast<double>(total_ - std::ssize(ordered));
  for (auto& [key, numbered] : random_.kept) {
    numbered.second.weight = others / static_cast<double>(random_.kept.size());
    ordered.insert(std::move(numbered));
  }
  std::vector<JsonRecord> records;
  for (auto& [number, record] : ordered) records.push_back(std::move(record));
  return records;
}

RecordSample sample_json_records(std::span<const std::string> files, std::int64_t first) {
  RecordSampler sampler;
  RecordSample sample;
  for (const std::string& file : files) {
    RecordSplitter splitter(file, sample.totals.size(), first, sampler);
    ByteStream text = text_of_data_file(file);
    for (std::string_view piece; !(piece = text.peek(kPieceOfStream)).empty();) {
      splitter.add(piece);
      text.consume(piece.size());
    }
    sample.totals.push_back(splitter.finish());
  }
  sample.records = std::move(sampler).take();
  return sample;
}

}  // namespace stepcast
