#include "sim/base/messages/note_effect.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string_view>

#include "sim/base/embedded_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kEffectTable[] = {
#include "note_effects.inc"
};

/// Parses a row's effect and its extent, such as "uncertain" and "time=0.2 memory=0.1".
NoteEffect parse_effect(std::string_view name, std::string_view extent) {
  using enum NoteEffect::Kind;
  NoteEffect effect{.kind = name == "blocks"      ? kBlocks
                            : name == "uncertain" ? kUncertain
                            : name == "harmless"  ? kHarmless
                                                  : kModeled};
  while (!extent.empty()) {
    std::string_view value = take_until(' ', extent);
    const std::string_view key = take_until('=', value);
    const double number = number_of<double>(value).value_or(0);
    if (key == "time") effect.widening.time = number;
    if (key == "memory") effect.widening.memory = number;
    if (key == "measurement") effect.widening.measurement = number;
    if (key == "winner") effect.blocked = NoteEffect::Blocked::kWinner;
    if (key == "pass") effect.blocked = NoteEffect::Blocked::kPass;
  }
  return effect;
}

const std::map<std::string_view, NoteEffect>& declared_effects() {
  static const auto effects = [] {
    std::map<std::string_view, NoteEffect> all;
    for (std::string_view rest = kEffectTable[0].text; !rest.empty();)
      if (std::string_view row = take_until('\n', rest); !row.empty() && !row.starts_with('#')) {
        const std::string_view code = take_until('\t', row), name = take_until('\t', row);
        all[code] = parse_effect(name, take_until('\t', row));
      }
    return all;
  }();
  return effects;
}

}  // namespace

const NoteEffect& effect_of(const Note& note) {
  static constexpr NoteEffect kModeled;
  const auto& effects = declared_effects();
  if (const auto row = effects.find(note.code); row != effects.end()) return row->second;
  return note.kind == Note::Kind::kWarning ? effects.at("unknown_warning") : kModeled;
}

bool is_harmless(const Note& note) { return effect_of(note).kind == NoteEffect::Kind::kHarmless; }

bool is_shown_warning(const Note& note) {
  return note.kind == Note::Kind::kWarning && !is_harmless(note);
}

bool is_blocked(std::span<const Note> notes, NoteEffect::Blocked what) {
  return std::ranges::any_of(notes,
                             [&](const Note& note) { return effect_of(note).blocked == what; });
}

void require_no_blocked_winner(const Note& note) {
  if (effect_of(note).blocked == NoteEffect::Blocked::kWinner)
    // The table's copy of the code outlives the note.
    throw Error(ErrorKind::kInput, {{.message = note.text,
                                     .code = declared_effects().find(note.code)->first,
                                     .fields = note.fields}});
}

namespace {

/// A note about a part of the job states that part's shares of time and memory.
Widening widening_of_note(const Note& note) {
  Widening widening = effect_of(note).widening;
  widening.time *= number_of<double>(field_value(note.fields, "time_share")).value_or(1);
  widening.memory *= number_of<double>(field_value(note.fields, "memory_share")).value_or(1);
  return widening;
}

}  // namespace

Widening widening_of(std::span<const Note> notes) {
  const auto add = [](double& sum, double more) { sum = std::sqrt(sum * sum + more * more); };
  Widening sum;
  std::set<std::string_view> codes;
  for (const Note& note : notes)
    if (codes.insert(note.code).second)
      for (const auto part : {&Widening::time, &Widening::memory, &Widening::measurement})
        add(sum.*part, widening_of_note(note).*part);
  return sum;
}

std::string text_with_widening(const Note& note) {
  const Widening widening = widening_of_note(note);
  const double time = std::max(widening.time, widening.measurement);
  if (time == 0 && widening.memory == 0) return note.text;
  return fmt::format("{} (adds an uncertainty of {:.0f} %{})", note.text,
                     100 * (time > 0 ? time : widening.memory),
                     widening.memory == 0 ? ""
                     : time == 0          ? " to memory"
                                 : fmt::format(", and {:.0f} % to memory", 100 * widening.memory));
}

}  // namespace stepcast
