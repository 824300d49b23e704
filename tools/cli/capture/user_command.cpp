#include "tools/cli/capture/user_command.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <iterator>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast::cli {
namespace {

constexpr const char* kHidden = "<hidden>";
constexpr std::string_view kDigits = "0123456789";
constexpr std::string_view kLowerCase = "abcdefghijklmnopqrstuvwxyz";
constexpr std::string_view kUpperCase = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Argument values that are safe to show unredacted: program names and common training settings, in
/// lower case.
constexpr std::string_view kHarmlessWords =
    "-- python python3 torchrun accelerate launch deepspeed env bash sh uv run fit train pretrain "
    "finetune torch.distributed.run torch.distributed.launch true false yes no on off none null "
    "auto all full default cpu cuda gpu nccl gloo c10d static localhost fp32 tf32 fp16 bf16 fp8 "
    "float32 float16 bfloat16 half bf16-mixed bf16-true 16-mixed dp ddp fsdp fsdp1 fsdp2 hsdp "
    "full_shard zero1 zero2 zero3 tp pp cp ep adam adamw adamw_torch adamw_torch_fused adafactor "
    "sgd lion muon constant linear cosine eager sdpa flash_attention_2 inductor max-autotune "
    "reduce-overhead selective lora qlora sft dpo epoch steps";
/// An option's value is redacted, even if it is a number, if the option's name contains a word in
/// kWordsOfSecrets or ends with a word in kEndsOfSecrets. For example, the value of --api-key is
/// redacted, but the value of --num-key-value-heads is not.
constexpr std::string_view kWordsOfSecrets =
    "*secret* passw* passphrase passcode credential* account";
constexpr std::string_view kEndsOfSecrets =
    "token *key pass pwd pin otp auth authorization bearer cookie session";

bool has_only(std::string_view text, std::initializer_list<std::string_view> alphabets) {
  return !text.empty() && std::ranges::all_of(text, [&](char letter) {
    return std::ranges::any_of(alphabets, [&](std::string_view alphabet) {
      return alphabet.find(letter) != std::string_view::npos;
    });
  });
}

/// Returns whether `text` is a number (8, -1, 3e-4, 10_000, 8k) or a list of numbers ([0.9,0.95]).
/// Returns false for a number longer than kMaxDigits characters, because it may be an account ID.
bool is_numeric(std::string_view text) {
  constexpr std::size_t kMaxDigits = 12;
  const auto is_number = [](std::string number) {
    if (number.size() > 1 && has_only(number.substr(number.size() - 1), {"kKmMbBgGtT%"}))
      number.pop_back();
    std::erase(number, '_');
    char* end = nullptr;
    std::strtod(number.c_str(), &end);
    return *end == 0 && has_only(number, {kDigits, "+-.eE"}) && number.size() <= kMaxDigits;
  };
  const std::vector<std::string> numbers = split_at(text, "[](), ");
  return !numbers.empty() && std::ranges::all_of(numbers, is_number);
}

/// Returns whether `text` looks like an option or variable name, such as --batch-size,
/// +model.n_layer or NCCL_DEBUG. To exclude random API keys, each segment between separators must
/// be in a single case and of limited length, and only short segments may contain digits.
bool is_name(std::string_view text) {
  constexpr std::size_t kLongestPart = 16, kLongestMixedPart = 6;
  const auto is_part = [](const std::string& part) {
    return part.size() <= kLongestMixedPart
               ? has_only(part, {kLowerCase, kDigits}) || has_only(part, {kUpperCase, kDigits})
               : part.size() <= kLongestPart &&
                     (has_only(part, {kLowerCase}) || has_only(part, {kUpperCase}));
  };
  const std::vector<std::string> parts = split_at(text, "-_.+");
  return !parts.empty() && std::ranges::all_of(parts, is_part);
}

/// Returns whether `word` is an option name without an attached value. A single-dash option must
/// have exactly one letter, because further characters may be a value, as in -psecret.
bool is_switch(std::string_view word) {
  return word.starts_with("--") ? is_name(word)
                                : word.size() == 2 && word[0] == '-' && is_name(word);
}

bool names_a_secret(std::string_view name) {
  const std::vector<std::string> parts = split_at(lower_case(name), "-_.+");
  return !parts.empty() && (is_listed(parts.back(), kEndsOfSecrets) ||
                            std::ranges::any_of(parts, [](const std::string& part) {
                              return is_listed(part, kWordsOfSecrets);
                            }));
}

bool is_plain_path(std::string_view word) {
  return has_only(word, {kLowerCase, kUpperCase, kDigits, "-_./"});
}

/// Returns whether the command-line argument `word` names an existing script or configuration file.
/// Such an argument is not a secret, so it need not be redacted.
bool is_source_file(const std::string& word, const UserCommand& command) {
  std::error_code ignored;
  return is_plain_path(word) && is_listed(word, "*.py *.sh *.yaml *.yml *.json *.toml") &&
         std::filesystem::is_regular_file(std::filesystem::path(command.folder) / word, ignored);
}

std::string shown_value(const std::string& value, std::string_view name,
                        const UserCommand& command) {
  const bool is_harmless = is_numeric(value) || is_listed(lower_case(value), kHarmlessWords) ||
                           is_source_file(value, command);
  if (!is_harmless || names_a_secret(name)) return kHidden;
  return value.find(' ') == std::string::npos ? value : "'" + value + "'";
}

bool is_python(const std::string& program) {
  return std::filesystem::path(program).filename().string().starts_with("python");
}

/// Rewrites `python - ARGS <<EOF` as `python -c PROGRAM ARGS`, so that the command can be run again
/// without its standard input.
void take_program_from_input(std::vector<std::string>& words) {
  if (!is_python(words.front()) || isatty(STDIN_FILENO) != 0) return;
  auto program = std::find_if(words.begin() + 1, words.end(), [](const std::string& word) {
    return !word.starts_with('-') || !has_only(word.substr(1), {"bBEIOqsSu"});
  });
  if (program != words.end() && *program != "-") return;
  if (program != words.end()) program = words.erase(program);
  words.insert(program, {"-c", std::string(std::istreambuf_iterator<char>(std::cin), {})});
}

}  // namespace

UserCommand user_command(const std::vector<std::string>& words) {
  const auto program = std::ranges::find_if(words, [](const std::string& word) {
    return word.find('=') == std::string::npos || word.find('/') < word.find('=');
  });
  if (program == words.end())
    throw Error(ErrorKind::kUsage, "the command names no program, such as `python train.py`");
  UserCommand command{{words.begin(), program}, {program, words.end()}};
  const bool is_executable = access(program->c_str(), X_OK) == 0;
  if (program->ends_with(".py"))
    command.words.insert(command.words.begin(), "python3");
  else if (program->ends_with(".sh") && std::filesystem::exists(*program) &&
           (!is_executable || program->find('/') == std::string::npos))
    command.words.insert(command.words.begin(), "bash");
  take_program_from_input(command.words);
  return command;
}

std::string shown_command(const UserCommand& command) {
  const std::vector<std::string>& words = command.words;
  std::string text;
  // Whether the script or module name has been seen. After that, -m is an option of the script
  // instead of the Python interpreter.
  bool has_program = false;
  for (std::size_t i = is_python(words.front()) ? 1 : 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    const std::string before =
        i > 0 && words[i - 1].find('=') == std::string::npos ? words[i - 1] : "";
    const std::size_t equals = word.find('=');
    const std::string name = word.substr(0, equals);
    const bool is_module = !has_program && before.starts_with('-') && !before.starts_with("--") &&
                           before.ends_with('m');
    const bool is_python_option =
        !has_program && word.starts_with('-') && has_only(word.substr(1), {"bBEIOqsSucm"});
    // The argument after an option such as --api-key is treated as a secret, even if it begins with
    // dashes. The exception is an argument with two dashes and a lower-case name. It is taken to be
    // the next option, because some flags, such as --use-auth, have no value.
    const bool is_no_value =
        !names_a_secret(before) || (name.starts_with("--") && has_only(name, {kLowerCase, "-_."}));
    text += text.empty() ? "" : " ";
    if (((i == 0 || is_module) && is_plain_path(word)) || is_python_option ||
        (is_switch(word) && is_no_value))
      text += word;
    else if (equals != std::string::npos && is_name(name) && !word.ends_with('=') && is_no_value &&
             before != "-c")
      text += name + "=" + shown_value(word.substr(equals + 1), name, command);
    else
      text += shown_value(word, before.ends_with(".py") ? "" : before, command);
    has_program |= is_module || word.ends_with(".py") || word.ends_with(".sh") || word == "-c" ||
                   (i == 0 && !is_listed(std::filesystem::path(word).filename().string(),
                                         "env uv torchrun accelerate deepspeed"));
  }
  return text;
}

}  // namespace stepcast::cli
