#include "sim/apps/interop/importers/data_sets/tokenizer.h"

#include <cstdlib>

#include "sim/base/embedded_file.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/process/program_output.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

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

}  // namespace

TokenCounts count_tokens(std::span<const SampleText> sequences, const std::string& file) {
  std::string input;
  for (const SampleText& sequence : sequences) input += line_for_tokenizer(sequence);
  const char* const chosen = std::getenv("STEPCAST_PYTHON");
  const std::string python = chosen != nullptr && *chosen != '\0' ? chosen : "python3";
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

}  // namespace stepcast
