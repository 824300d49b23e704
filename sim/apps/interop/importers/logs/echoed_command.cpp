#include "sim/apps/interop/importers/logs/echoed_command.h"

#include <algorithm>
#include <utility>

#include "sim/base/input/byte_stream.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// Splits a logged command into arguments. Accepts the output of `echo` or `set -x`, or a printed
/// Python list such as ['python', 'train.py'].
std::vector<std::string> echoed_words(std::string_view command) {
  const bool is_list = command.find("', '") != std::string_view::npos;
  // A sentence may follow the list, as in DeepSpeed's "[...] exits with return code = 1".
  if (const std::size_t end = command.rfind("']"); is_list && end != std::string_view::npos)
    command = command.substr(0, end + 1);
  std::vector<std::string> words;
  char quote = '\0';
  bool is_in_word = false;
  for (const char letter : command) {
    if (quote == '\0' && (letter == ' ' || letter == '\t' ||
                          (is_list && (letter == ',' || letter == '[' || letter == ']')))) {
      is_in_word = false;
      continue;
    }
    if (!std::exchange(is_in_word, true)) words.emplace_back();
    if (letter == quote || (quote == '\0' && (letter == '\'' || letter == '"')))
      quote = quote == '\0' ? letter : '\0';
    else
      words.back() += letter;
  }
  return words;
}

}  // namespace

void EchoedCommand::add(const PlainLine& line) {
  if (line.text.ends_with("\\ ") && continued_.size() < kMaxLineBytes) {
    continued_.append(line.text.substr(0, line.text.size() - 2)).append(" ");
    return;
  }
  if (continued_.empty() && !line.has("--num")) return;
  const std::string command = std::exchange(continued_, "") + std::string(line.text);
  std::vector<std::string> words = echoed_words(command);
  const auto is_among = [](std::string_view names) {
    return [names](const std::string& word) { return is_listed(word, names); };
  };
  // Ignore a command that contains '$'. It is the source text of a script, in which the shell has
  // not expanded the variables.
  const auto program = std::ranges::find_if(words, is_among("*.py"));
  if (command.find('$') != std::string::npos ||
      std::none_of(program, words.end(),
                   is_among("--num-layers --num_layers --num-layers=* --num_layers=*")))
    return;
  words.erase(std::find_if(program, words.end(), is_among("| || |& & && ; >* 1>* 2>* &>*")),
              words.end());
  words.erase(words.begin(), std::ranges::find_if(words, [](const std::string& word) {
                return is_listed(word.substr(word.rfind('/') + 1),
                                 "*torchrun deepspeed *python *python3 python3.* *.py");
              }));
  if (words.front().ends_with(".py")) words.insert(words.begin(), "python");
  words_ = std::move(words);
}

}  // namespace stepcast
