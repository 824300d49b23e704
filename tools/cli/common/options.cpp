#include "tools/cli/common/options.h"

namespace stepcast::cli {

std::vector<std::string> Option::words() const {
  std::vector<std::string> words;
  for (std::string rest = names; !rest.empty();) {
    const std::string word = rest.substr(0, rest.find(','));
    rest.erase(0, word.size() + 1);
    words.push_back(word.front() == '!' ? word.substr(1) : word);
  }
  return words;
}

}  // namespace stepcast::cli
