#include "sim/apps/interop/shell/hostfile.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

/// Parses hostfile lines of the form "HOST slots=8", and returns the number of slots of each host.
/// Returns an empty vector if any line is malformed.
std::vector<std::int64_t> slots_of_hosts(const std::string& text) {
  std::vector<std::int64_t> slots;
  for (const std::string& line : split_at(text, "\n")) {
    const std::vector<std::string> words = split_at(line.substr(0, line.find('#')), " \t=");
    if (words.empty()) continue;
    const auto count = number_of<std::uint16_t>(words.back());
    if (words.size() != 3 || words[1] != "slots" || !count) return {};
    slots.push_back(*count);
  }
  return slots;
}

/// Returns the words from "deepspeed" up to, but excluding, the Python program. Returns an empty
/// list if the command does not use DeepSpeed's launcher.
Fields deepspeed_words(const Fields& words) {
  const auto first = std::ranges::find_if(
      words, [](const Field& word) { return base_name(word.text) == "deepspeed"; });
  const auto program =
      std::ranges::find_if(words, [](const Field& word) { return word.text.ends_with(".py"); });
  return first < program ? Fields(first, program) : Fields();
}

}  // namespace

std::string option_value(const Fields& words, std::string_view options) {
  std::string value;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i].text;
    const std::size_t equals = word.find('=');
    if (!is_listed(word.substr(0, equals), options)) continue;
    if (equals != std::string::npos)
      value = word.substr(equals + 1);
    else if (i + 1 < words.size())
      value = words[i + 1].text;
  }
  return value;
}

bool add_hostfile_gpus(const Invocation& call, const Unknowns& unknowns, CommandFlags& command) {
  const Fields launcher = deepspeed_words(call.words);
  const std::string path = unknowns.shown(option_value(launcher, kHostfileOptions));
  FlagList sizes("", command.flags);
  const std::int64_t nodes = sizes.whole("--nnodes", 0),
                     per_node = sizes.whole("--nproc-per-node", 0);
  if (is_one_of(path, {"", "/dev/null", "none", "None"}) || !command.gpu_problems.empty() ||
      sizes.has("--world-size") || nodes == 1 || (nodes > 0 && per_node > 0))
    return true;
  const auto file = call.config_files.find(path);
  const bool is_here = file != call.config_files.end();
  std::vector<std::int64_t> slots = slots_of_hosts(is_here ? file->second : "");
  const bool is_filtered = !option_value(launcher, "--include -i --exclude -e").empty();
  if (slots.empty() || is_filtered) {
    const char* const why = !is_here      ? "is not here"
                            : is_filtered ? "is used only in part"
                                          : "lacks lines of the form HOST slots=N";
    command.gpu_problems.push_back(
        {.line = call.line, .message = "the hostfile " + path + " " + why});
    return false;
  }
  if (nodes > 0 && nodes < std::ssize(slots)) slots.resize(static_cast<std::size_t>(nodes));
  std::int64_t gpus = 0;
  for (const std::int64_t count : slots) gpus += per_node > 0 ? per_node : count;
  std::erase_if(command.flags,
                [](const Flag& flag) { return is_listed(flag.name, "--nnodes --nproc-per-node"); });
  command.flags.push_back(
      {.name = "--world-size", .values = {std::to_string(gpus)}, .line = call.line});
  return true;
}

}  // namespace stepcast::shell
