#include "sim/apps/interop/importers/megatron/flag_synonyms.h"

#include <algorithm>
#include <utility>

#include "sim/apps/interop/importers/key_tables.h"
#include "sim/apps/interop/importers/megatron/flag_checks.h"
#include "sim/base/plain_text.h"

namespace stepcast {
void translate_synonyms(FlagList& flags) {
  for (const KeyRow& synonym : key_tables("megatron_lm").renamed) {
    const std::vector<std::string> written = split_at(synonym.keys, " ");
    const std::vector<std::string> meaning = split_at(synonym.what, " ");
    const Flag* const source = flags.find(written.front());
    if (source == nullptr || has_no_effect(flags, *source)) continue;
    if (written.size() > 1 && flags.word(written.front()) != written.back()) continue;
    // If the user gave a flag with --set, do not let an alternative name for it in the imported
    // file override that value. Flags from --set have line number 0.
    if (const Flag* const own = flags.find(meaning.front());
        own && own->line == 0 && source->line > 0)
      continue;
    Flag flag = *source;
    if (flag.written_as.empty()) flag.written_as = flag.name;
    flag.name = meaning.front();
    if (meaning.size() > 1) flag.values = {meaning.back()};
    flags.add(std::move(flag));
  }
}

}  // namespace stepcast
