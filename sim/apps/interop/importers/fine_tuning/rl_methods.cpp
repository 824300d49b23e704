#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {

std::vector<std::string> words_of_name(std::string_view name) {
  std::vector<std::string> words;
  for (const std::string& word : split_at(lower_case(name), " /-_."))
    if (!words.empty() && is_listed(words.back() + "_" + word, "online_dpo nash_md"))
      words.back() += word;
    else
      words.push_back(word);
  return words;
}

}  // namespace stepcast
