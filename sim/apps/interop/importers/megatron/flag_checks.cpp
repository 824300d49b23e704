#include "sim/apps/interop/importers/megatron/flag_checks.h"

#include <algorithm>
#include <map>
#include <set>
#include <unordered_map>

#include "sim/apps/interop/importers/key_tables.h"
#include "sim/apps/interop/importers/megatron/megatron_program.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

enum class FlagEffect : std::uint8_t { kUnknown, kHarmless, kDependent, kLeftOut, kUnsupported };

struct FlagClass {
  FlagEffect effect = FlagEffect::kUnknown;
  std::string_view what = {};
};

/// Looks up a flag in the lists of keys/megatron_lm.json. The most specific entry wins:
/// "name=value", then "name", then the longest "prefix-*".
class FlagIndex {
 public:
  void add(const std::vector<KeyRow>& rows, FlagEffect effect) {
    for (const KeyRow& row : rows)
      for (const std::string& entry : split_at(row.keys, " "))
        STEPCAST_CHECK(entries_.emplace("--" + entry, FlagClass{effect, row.what}).second,
                       entry + " is listed twice");
  }

  FlagClass find(const Flag& flag) const {
    auto found = entries_.end();
    if (flag.values.size() == 1) found = entries_.find(flag.name + "=" + flag.values.front());
    if (found == entries_.end()) found = entries_.find(flag.name);
    constexpr std::size_t kLongestPrefix = 64;
    for (std::size_t end = std::min(flag.name.size(), kLongestPrefix);
         found == entries_.end() && end > 2; --end)
      if (flag.name[end - 1] == '-') found = entries_.find(flag.name.substr(0, end) + "*");
    return found == entries_.end() ? FlagClass() : found->second;
  }

 private:
  std::unordered_map<std::string, FlagClass> entries_;
};

FlagClass class_of_flag(const Flag& flag) {
  static const FlagIndex kIndex = [] {
    FlagIndex index;
    const KeyTables& tables = key_tables("megatron_lm");
    index.add(tables.harmless, FlagEffect::kHarmless);
    index.add(tables.dependent, FlagEffect::kDependent);
    index.add(tables.left_out, FlagEffect::kLeftOut);
    index.add(tables.rejected, FlagEffect::kUnsupported);
    return index;
  }();
  return kIndex.find(flag);
}

bool is_always_logged(const Flag& flag) {
  static const FlagIndex kIndex = [] {
    FlagIndex index;
    index.add(key_tables("megatron_lm").always_logged, FlagEffect::kHarmless);
    return index;
  }();
  return kIndex.find(flag).effect == FlagEffect::kHarmless;
}

bool has_off_value(const Flag& flag) {
  return flag.values.size() == 1 &&
         is_one_of(flag.values.front(), {"0", "0.0", "-1", "none", "None", "false", "False", "{}"});
}

struct FlagFamily {
  std::string_view flags, what;
};

/// Words in the name of a program or of a layer specification (--spec) that identify an unsupported
/// kind of run, each with a description for the error message.
constexpr FlagFamily kForeignNames[] = {
    {"generat* inference eval* server convert* hf2* export quantize preprocess* estimator "
     "search plan gen inf info calculat*",
     "a run that does not train"},
    {"mamba* hybrid", "a model with state-space layers"},
    {"next", "linear attention"},
    {"gemma2 gemma3 glm4", "a layer with norms after attention and MLP"},
    {"falcon*", "a layer with parallel attention and MLP"},
    {"t5 ul2 bart", "an encoder-decoder model"},
    {"retro ict", "a retrieval model"},
    {"vision vlm *vl vit llava multimodal", "a vision model"},
    {"rl rlhf grpo ppo", "reinforcement learning"},
    {"dpo", "preference training"},
};

/// The --spec modules that describe a standard transformer layer, given by the last component of
/// their dotted names.
constexpr std::string_view kOrdinarySpecs =
    "local gpt_layer_specs bert_layer_specs llama*_spec qwen3_spec deepseek_spec phi35_moe_spec "
    "bailing_spec minicpm_spec glm45_moe_spec";

/// Returns the part of the flag's first value that follows the last `separator`.
std::string last_component(const Flag& flag, char separator) {
  const std::string path = flag.values.empty() ? "" : flag.values.front();
  return path.substr(path.rfind(separator) + 1);
}

std::string not_supported(std::string_view what) {
  return ": importing " + std::string(what) + " is not supported";
}

void refuse_foreign_name(FlagList& flags, const Flag& flag) {
  const std::string name = last_component(flag, '/');
  for (const FlagFamily& family : kForeignNames)
    if (has_word_among(name, family.flags))
      return flags.refuse(flag.name, "= " + name + not_supported(family.what));
}

/// Classifies a flag, taking into account that its value may disable it.
FlagClass class_in(const FlagList& flags, const Flag& flag) {
  const FlagClass listed = class_of_flag(flag);
  // A value such as 0 or None normally disables a flag. Do not assume this for an unknown flag in a
  // script, where such a value may still have an effect.
  const bool is_off =
      has_off_value(flag) && (flags.from_log || listed.effect != FlagEffect::kUnknown);
  return is_off || (flags.from_log && is_always_logged(flag)) ? FlagClass{FlagEffect::kHarmless}
                                                              : listed;
}

}  // namespace

bool is_harmless_megatron_flag(std::string_view name) {
  return class_of_flag({.name = std::string(name)}).effect == FlagEffect::kHarmless;
}

bool has_no_effect(const FlagList& flags, const Flag& flag) {
  return class_in(flags, flag).effect == FlagEffect::kHarmless;
}

void reject_other_runs(FlagList& flags, bool has_all_flags) {
  std::set<std::string_view> reported;  // Report only one flag per unsupported feature.
  for (const Flag& flag : flags.all()) {
    if (flag.name == kProgramFlag || flag.name == "--spec") refuse_foreign_name(flags, flag);
    if (class_of_flag(flag).effect != FlagEffect::kUnsupported) continue;
    const auto [effect, what] = class_in(flags, *flags.find(flag.name));
    if (effect == FlagEffect::kUnsupported && reported.insert(what).second)
      flags.refuse(flag.name, not_supported(what));
  }
  flags.raise_problems();
  if (has_all_flags) refuse_program_without_sizes(flags);
  flags.raise_problems();
}

void report_unread_flags(FlagList& flags, FrameworkRun& run) {
  std::map<std::string_view, std::string> left_out;
  const auto is_known = [&](const Flag& flag) {
    if (flag.name == "--spec" && is_listed(last_component(flag, '.'), kOrdinarySpecs)) return true;
    const auto [effect, what] = class_in(flags, flag);
    if (effect == FlagEffect::kLeftOut) {
      std::string& names = left_out[what];
      names +=
          (names.empty() ? "" : ", ") + (flag.written_as.empty() ? flag.name : flag.written_as);
    }
    return effect != FlagEffect::kUnknown;
  };
  add_unknown_settings(flags, is_known, run.unknown);
  for (const auto& [what, names] : left_out)
    leave_out(run.left_out, names + ": " + std::string(what));
}

}  // namespace stepcast
