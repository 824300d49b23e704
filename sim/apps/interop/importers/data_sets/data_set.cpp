#include "sim/apps/interop/importers/data_sets/data_set.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <numeric>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/data_sets/conversation.h"
#include "sim/apps/interop/importers/data_sets/json_records.h"
#include "sim/apps/interop/importers/data_sets/python_json.h"
#include "sim/apps/interop/importers/data_sets/sample_forms.h"
#include "sim/base/embedded_file.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/process/program_output.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/plan/fields/length_fields.h"
#include "sim/scenario/lengths_file.h"

namespace stepcast {
namespace {

struct WeightedLength {
  std::int64_t tokens = 0;
  double weight = 1;  ///< the number of sequences in the dataset that this entry represents
};

/// Returns how many quantiles to use so that the last one, which is set to the maximum length,
/// raises the mean by at most 1 %. `sample` must be sorted by length, and `sequences` is the sum of
/// its weights.
std::size_t number_of_quantiles(const std::vector<WeightedLength>& sample, double sequences) {
  constexpr double kLeastQuantiles = 5000, kShareOfLongest = 0.01;
  double mean = 0;
  for (const auto& [tokens, weight] : sample)
    mean += static_cast<double>(tokens) * weight / sequences;
  const double needed = static_cast<double>(sample.back().tokens) / (kShareOfLongest * mean);
  const double most = std::min(std::max(sequences, static_cast<double>(sample.size())),
                               static_cast<double>(kMaxListedLengths));
  return static_cast<std::size_t>(std::llround(std::min(std::max(needed, kLeastQuantiles), most)));
}

/// Returns an unweighted list of sequence lengths that approximates the distribution of `sample`,
/// which must not be empty. If all weights are equal, the lengths are returned unchanged. Otherwise
/// the result is evenly spaced quantiles, with the maximum length as the last entry. There are
/// enough quantiles that this entry adds at most 1 % to the mean.
std::vector<std::int64_t> equally_likely_lengths(std::vector<WeightedLength> sample) {
  std::vector<std::int64_t> lengths;
  if (std::ranges::adjacent_find(sample, std::not_equal_to(), &WeightedLength::weight) ==
      sample.end()) {
    for (const WeightedLength& one : sample) lengths.push_back(one.tokens);
    return lengths;
  }
  std::ranges::stable_sort(sample, {}, &WeightedLength::tokens);
  double sequences = 0, passed = 0;
  for (const WeightedLength& one : sample) sequences += one.weight;
  const auto count = static_cast<double>(number_of_quantiles(sample, sequences));
  for (const auto& [tokens, weight] : sample) {
    passed += weight;
    lengths.resize(static_cast<std::size_t>(std::llround(passed / sequences * count)), tokens);
  }
  lengths.back() = sample.back().tokens;
  return lengths;
}

// Counts tokens with the Python packages `tokenizers` and `jinja2`, in a child process.

struct TokenCounts {
  std::vector<std::int64_t> counts = {};  ///< the number of tokens in each sequence
  std::string failure = {};               ///< the reason why tokenization failed; empty on success
  /// The number of conversations that were rendered with the model's chat template.
  std::int64_t templated = 0;
  /// The reason why some conversations could not be rendered with the chat template.
  std::string template_failure = {};
  /// The conversation fields ("tools", "tool_calls" or "reasoning") that the chat template omits
  /// from its output.
  std::vector<std::string> unprinted = {};
};

constexpr EmbeddedFile kCountingProgram[] = {
#include "count_tokens.inc"
};
constexpr int kPackageIsMissing = 3;

std::string line_for_tokenizer(const SampleText& sequence) {
  std::string line = "[";
  append_json_string(line, sequence.text);
  return line + ", " + std::to_string(sequence.tokens) + ", " +
         (sequence.chat.empty() ? "null" : sequence.chat) + "]\n";
}

/// Parses the output of the token-counting script. Returns an empty result if the output is
/// incomplete or malformed.
TokenCounts printed_counts(const std::string& printed, std::size_t sequences) {
  const std::vector<std::string> lines = split_at(printed, "\n");
  if (lines.size() != sequences + 2) return {};
  TokenCounts result{.template_failure = lines.back(),
                     .unprinted = split_at(lines[sequences], "- ")};
  for (const std::string& line : std::span(lines).first(sequences)) {
    const auto count = number_of<std::int64_t>(line.substr(0, line.find(' ')));
    if (!count) return {};
    result.counts.push_back(*count);
    result.templated += line.ends_with(" 1") ? 1 : 0;
  }
  return result;
}

/// Counts the tokens of `sequences` with the tokenizer.json at `file`. Applies the chat template in
/// the same folder, if there is one.
TokenCounts count_tokens(std::span<const SampleText> sequences, const std::string& file) {
  std::string input;
  for (const SampleText& sequence : sequences) input += line_for_tokenizer(sequence);
  const std::string python = user_python();
  const auto [code, printed] =
      run_program({python, "-c", std::string(kCountingProgram[0].text), file}, input);
  if (code == ProgramOutput::kNoTemporaryFile)
    return {.failure = "the temporary file for the tokenizer cannot be written"};
  if (code == kPackageIsMissing || code == ProgramOutput::kNotStarted)
    return {.failure = python +
                       (code == ProgramOutput::kNotStarted ? " cannot be started"
                                                           : " lacks the package tokenizers") +
                       " (STEPCAST_PYTHON selects another interpreter)"};
  TokenCounts result = printed_counts(printed, sequences.size());
  if (code == 0 && !result.counts.empty()) return result;
  return {.failure = "the package tokenizers cannot use " + file};
}

/// The approximate number of bytes per token for English prose with modern tokenizers.
constexpr double kBytesPerToken = 4;

/// Samples each file separately if the run draws a given number from one. A small file may then
/// weigh as much as a large one, and a common sample could miss it.
RecordSample sample_for_run(std::span<const std::string> files, const DataSetOptions& options) {
  if (options.drawn.empty() || std::ranges::max(options.drawn) == 0)
    return sample_json_records(files, options.first_samples);
  RecordSample all;
  for (std::size_t file = 0; file < files.size(); ++file) {
    RecordSample one = sample_json_records(files.subspan(file, 1), options.first_samples);
    all.totals.push_back(one.totals.front());
    for (JsonRecord& record : one.records) all.records.emplace_back(std::move(record)).file = file;
  }
  return all;
}

class DataSetReader {
 public:
  DataSetReader(std::span<const std::string> files, const DataSetOptions& options)
      : files_(files), options_(options), sample_(sample_for_run(files, options)) {}

  DataSet read() && {
    for (const JsonRecord& record : sample_.records) add(record);
    describe_files();
    const TokenCounts tokens = count();
    for (std::size_t i = 0; i < lengths_.size(); ++i)
      lengths_[i].tokens = std::clamp<std::int64_t>(tokens.counts[i], 1, kLongestSample);
    data_.lengths = equally_likely_lengths(std::move(lengths_));
    describe_template(tokens);
    describe_fields(tokens);
    describe_media();
    describe_pairs();
    return std::move(data_);
  }

 private:
  std::int64_t drawn_from(std::size_t file) const {
    const bool has_count = file < options_.drawn.size() && options_.drawn[file] > 0;
    return has_count ? options_.drawn[file] : sample_.totals[file];
  }

  TrainingSample sample_of(const JsonRecord& record) {
    try {
      const JsonValue value = parse_python_json(record.text, files_[record.file]);
      if (sample_.totals[record.file] == 1) reject_table_of_columns(value);
      return training_sample(value, options_.system, fields_);
    } catch (const Error& error) {
      std::vector<Problem> problems = error.problems();
      for (Problem& problem : problems) problem.line = record.line + std::max(problem.line - 1, 0);
      throw Error(error.kind(), std::move(problems));
    }
  }

  void add(const JsonRecord& record) {
    TrainingSample sample = sample_of(record);
    const double weight = record.weight * static_cast<double>(drawn_from(record.file)) /
                          static_cast<double>(sample_.totals[record.file]);
    const auto add_sequence = [&](SampleText& sequence) {
      conversations_ += sequence.chat.empty() ? 0 : 1;
      has_text_ |= !sequence.text.empty();
      sequences_.push_back(std::move(sequence));
      lengths_.push_back({.weight = weight});
    };
    add_sequence(sample.text);
    if (sample.rejected && options_.trains_on_pairs) add_sequence(*sample.rejected);
    has_pairs_ |= sample.rejected.has_value();
    has_other_media_ |= sample.has_other_media;
    weights_ += weight;
    images_ += weight * static_cast<double>(sample.images);
    max_images_ = std::max(max_images_, sample.images);
  }

  void describe_files() {
    std::string& method = data_.method;
    for (std::size_t i = 0; i < files_.size(); ++i) {
      method += (i == 0 ? "" : " and ") + files_[i];
      data_.samples += drawn_from(i);
    }
    const std::int64_t total =
        std::accumulate(sample_.totals.begin(), sample_.totals.end(), std::int64_t{0});
    method += (files_.size() > 1 ? " have " : " has ") + counted(total, "sample");
    if (std::ranges::count(sample_.totals, options_.first_samples) > 0)
      method += " within max_samples";
    if (data_.samples != total)
      method += ", from which the run draws " + std::to_string(data_.samples);
    method += "; the tokens";
    if (std::ssize(sample_.records) < total)
      method += " of " + std::to_string(sample_.records.size()) + " random and longest ones";
  }

  /// Counts the tokens of `sequences_` with the tokenizer. On failure, throws Error(kInput) if the
  /// user specified the tokenizer, and otherwise returns the reason in TokenCounts::failure.
  TokenCounts tokenize() {
    const bool is_given = !options_.tokenizer.empty();
    std::filesystem::path file = is_given ? options_.tokenizer : options_.model_folder;
    std::error_code failed;
    if (std::filesystem::is_directory(file, failed)) file /= "tokenizer.json";
    note_input(file);  // Another process reads it.
    TokenCounts tokens = {.failure = is_given
                                         ? "there is no such file"
                                         : "the model has no tokenizer.json here (--tokenizer)"};
    if (std::filesystem::is_regular_file(file, failed)) tokens = count_tokens(sequences_, file);
    if (tokens.failure.empty())
      data_.method += " are counted with " + file.string();
    else if (is_given)
      throw Error(ErrorKind::kInput, "--tokenizer " + file.string() + ": " + tokens.failure +
                                         "; remove the option for an estimate from the bytes");
    return tokens;
  }

  TokenCounts count() {
    TokenCounts tokens = has_text_ ? tokenize() : TokenCounts{};
    if (!tokens.counts.empty()) return tokens;
    data_.method += !has_text_ ? " are those in the file"
                               : " are estimated at " + number_text(kBytesPerToken, 2) +
                                     " bytes each, which is too few tokens for code, numbers and "
                                     "many languages, because " +
                                     tokens.failure;
    for (const SampleText& sequence : sequences_)
      tokens.counts.push_back(
          sequence.tokens +
          std::llround(static_cast<double>(sequence.text.size()) / kBytesPerToken));
    return tokens;
  }

  void describe_template(const TokenCounts& tokens) {
    std::string& method = data_.method;
    if (tokens.templated > 0) method += " and its chat template";
    if (tokens.templated < conversations_) {
      method += tokens.templated > 0
                    ? "; in " + counted(conversations_ - tokens.templated, "conversation") + ", a"
                    : "; a";
      method += " usual chat template adds " + counted(kTokensPerTurn, "token") + " to each turn";
      if (!tokens.template_failure.empty()) method += ", because " + tokens.template_failure;
    }
    if (conversations_ > 0 && !options_.system.empty())
      method += "; the run's system prompt is added where a sample has none";
  }

  void describe_fields(const TokenCounts& tokens) {
    if (!options_.trains_on_pairs) fields_.discount(kRejectedKeys);
    if (tokens.templated > 0)
      for (const std::string& part : tokens.unprinted)
        fields_.discount(part == "tools"        ? kToolKeys
                         : part == "tool_calls" ? "tool_calls function_call"
                                                : "reasoning_content thinking");
    if (const std::string text = fields_.text(); !text.empty()) data_.method += "; " + text;
  }

  void describe_media() {
    const double mean = images_ / weights_;
    if (max_images_ > 0) {
      data_.images = std::max<std::int64_t>(std::llround(mean), 1);
      data_.method += "; these lengths are without images, of which a sample has " +
                      number_text(mean, 3) + " on average and at most " +
                      std::to_string(max_images_);
    } else if (has_text_ && !has_other_media_) {
      data_.images = 0;
    }
    if (has_other_media_) data_.method += "; video, audio and attached files do not count";
  }

  void describe_pairs() {
    if (has_pairs_ && !options_.trains_on_pairs)
      data_.method += "; only the chosen answers count, because the run is not DPO";
    if (!has_pairs_ && options_.trains_on_pairs)
      data_.warning = files_.front() +
                      " has no preference pairs (chosen and rejected, or rejected_response), "
                      "although the run is DPO; each sample stands for both answers";
  }

  std::span<const std::string> files_;
  const DataSetOptions& options_;
  RecordSample sample_;
  FieldUse fields_;
  std::vector<SampleText> sequences_;
  /// The length and sampling weight of each element of sequences_.
  std::vector<WeightedLength> lengths_;
  std::int64_t conversations_ = 0, max_images_ = 0;
  /// weights_ is the sum of the records' sampling weights, and images_ is the weighted sum of their
  /// image counts.
  double weights_ = 0, images_ = 0;
  bool has_text_ = false, has_pairs_ = false, has_other_media_ = false;
  DataSet data_;
};

std::vector<std::int64_t> listed_lengths(const std::string& file, DataFormat format) {
  try {
    return read_lengths_file(file);
  } catch (const Error& error) {
    if (format != DataFormat::kTextTable || error.kind() != ErrorKind::kInput) throw;
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .message = "is a CSV table of texts, which is not read; save it as JSONL, or "
                             "name one column of token counts \"length\""}});
  }
}

}  // namespace

DataSet read_data_set(std::span<const std::string> files, const DataSetOptions& options) {
  const DataFormat format = data_format_of(files.front());
  if (format == DataFormat::kRecords || format == DataFormat::kLinesOfLists || files.size() > 1)
    return DataSetReader(files, options).read();
  DataSet data{.lengths = listed_lengths(files.front(), format), .is_list_of_lengths = true};
  data.samples = std::ssize(data.lengths);
  data.method = files.front() + " has the lengths of all " + counted(data.samples, "sample") +
                "; if it has only some, add --samples";
  return data;
}

}  // namespace stepcast
