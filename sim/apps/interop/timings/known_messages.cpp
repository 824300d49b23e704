#include "sim/apps/interop/timings/known_messages.h"

#include <algorithm>
#include <initializer_list>
#include <string>

#include "sim/apps/interop/timings/log_ending.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/embedded_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kMessageTable[] = {
#include "known_messages.inc"
};

/// The lines of other ranks may separate an error from its last frame or its message. This limit
/// is an assumption.
constexpr std::int64_t kNearbyLines = 20;

struct MessageRow {
  std::string_view kind, code, needs, phrase, unless, text, fix;

  bool is_frame() const { return kind == "in_step" || kind == "outside_step"; }
  StatedCause cause_at(std::int64_t line, std::string quote) const {
    using enum StatedCause::Kind;
    const auto of = kind == "slow"                          ? kSlowSteps
                    : is_listed(kind, "in_step fragmented") ? kFailureInStep
                                                            : kFailureOutsideStep;
    return {of, code, needs, std::string(text), fix, std::move(quote), line};
  }
};

const std::vector<MessageRow>& message_rows() {
  static const auto rows = [] {
    std::vector<MessageRow> all;
    for (std::string_view rest = kMessageTable[0].text; !rest.empty();)
      if (std::string_view row = take_until('\n', rest); !row.empty() && !row.starts_with('#')) {
        const auto cell = [&] { return take_until('\t', row); };
        all.push_back({cell(), cell(), cell(), cell(), cell(), cell(), cell()});
      }
    return all;
  }();
  return rows;
}

/// Returns the bytes of the size, such as "1.33 GiB", that precedes one of `labels` in `message`.
std::optional<double> size_before(std::string_view message,
                                  std::initializer_list<std::string_view> labels) {
  for (const std::string_view label : labels) {
    const std::size_t place = message.find(label);
    if (place == std::string_view::npos) continue;
    const auto words = split_at(message.substr(0, place), " ");
    if (words.size() < 2) continue;
    std::string why;
    const std::string unit = words.back() == "bytes" ? "B" : words.back();
    if (const auto size = parse_quantity<Bytes>(words[words.size() - 2] + " " + unit, why))
      return static_cast<double>(size->value());
  }
  return {};
}

/// Returns the figures of PyTorch's out-of-memory message, or nothing if `text` is no complete one.
/// The second label of each figure is that of PyTorch before 2.1.
std::optional<FailedAllocation> failed_allocation_in(std::string_view text, std::int64_t line) {
  // If the message lists only one process, that is the run, even under another ID.
  const std::string_view alone = text.find(" memory in") == text.rfind(" memory in") ? text : "";
  const auto request = size_before(text, {". GPU ", " (GPU "}),
             total = size_before(text, {" of which ", " total capacity;"}),
             unused = size_before(text, {" is free", " free;"}),
             tensors = size_before(text, {" is allocated by PyTorch", " already allocated"}),
             cache = size_before(text, {" is reserved by PyTorch", " cached)"}),
             reserved = size_before(text, {" reserved in total"}),
             own =
                 size_before(text_after(text, "this process has").value_or(alone), {" memory in"});
  if (!request || !total || !unused || !tensors || (!cache && !reserved)) return {};
  // A longer list of processes is not used, since in a container it shows the run itself as
  // another process. The CUDA context and NCCL's buffers are then assumed to take up to 4 GB.
  const double held = cache ? *tensors + *cache : *reserved;
  return FailedAllocation{.capacity = *total,
                          .foreign = std::max(*total - *unused - held, 0.0),
                          .tensors = *tensors + std::min(*request, *unused),
                          .available = *unused + (own && *own <= *total ? *own : held + 4e9),
                          .is_fragmented = held - *tensors > std::max(*request, *total / 10),
                          .line = line};
}

}  // namespace

void KnownMessages::add(std::string_view text, std::int64_t line, bool has_metrics) {
  constexpr std::size_t kMaxTracebacks = 4096, kLongestMessage = 1000;
  // Terminals and formatters of tracebacks wrap the message, so it may continue on further lines.
  const std::size_t start = text.find("Tried to");
  const bool begins = start != std::string_view::npos;
  if (begins || message_.size() > kLongestMessage) message_.clear();
  if (begins || !message_.empty()) {
    for (const std::string& word : split_at(text.substr(begins ? start : 0), " \t"))
      message_ += word + " ";
    if (const auto read = failed_allocation_in(message_, line)) {
      failed_allocation_ = read;
      message_.clear();
    }
  }
  if (const auto file = text_after(text, ".py"); file && !tracebacks_.empty())
    if (auto function = text_after(*file, " in ")) {
      // Jupyter prints a frame as "in Trainer.evaluate(self, ...)".
      const std::string_view name = function->substr(0, function->find_first_of(" ("));
      add_frame(name.substr(name.rfind('.') + 1), line);
    }
  has_steps_ |= has_metrics;
  if (has_metrics) return;
  // Ranks interleave their tracebacks, so those that begin before an exception count as one. Of the
  // lines after a heading, only the exception is not indented.
  const bool is_open = !tracebacks_.empty() && tracebacks_.back().margin != std::string_view::npos;
  if (!text_after(text, "(most recent call last)")) {
    if (is_open && text.find(' ', tracebacks_.back().margin) != tracebacks_.back().margin)
      tracebacks_.back().margin = std::string_view::npos;
  } else if (!is_open || line > tracebacks_.back().frames.last + kNearbyLines) {
    if (tracebacks_.size() == kMaxTracebacks) tracebacks_.pop_front();
    tracebacks_.push_back({.frames = {line, line}, .margin = text.find("Traceback")});
  }
  for (const MessageRow& row : message_rows())
    for (const std::string_view phrase : {row.phrase, row.unless})
      if (!row.is_frame() && phrase != "-" && text_after(text, phrase))
        seen_.try_emplace(phrase, Lines{line, line}).first->second.last = line;
}

void KnownMessages::add_frame(std::string_view function, std::int64_t line) {
  Traceback& traceback = tracebacks_.back();
  if (line > traceback.frames.last + kNearbyLines) return;
  traceback.frames.last = line;
  if (has_steps_ && function == "barrier") return;  // Steps have barriers too.
  const std::vector<MessageRow>& rows = message_rows();
  for (std::size_t i = 0; i < std::min(rows.size(), traceback.row); ++i)
    if (rows[i].is_frame() && std::ranges::count(split_at(rows[i].phrase, " "), function) > 0) {
      traceback.row = i;
      traceback.phase = rows[i].cause_at(line, "in " + std::string(function));
    }
}

std::optional<StatedCause> KnownMessages::cause_of(const Note& error) const {
  const auto line = number_of<std::int64_t>(field_value(error.fields, "line")).value_or(0);
  // After one rank has run out of memory, the others report timeouts. But after a timeout, a rank
  // may also ask for a size that it has never received.
  const bool lacks_memory = error.code == kLogEndsOutOfMemory;
  for (const MessageRow& row : message_rows())
    if (const auto seen = seen_.find(row.phrase);
        row.kind == "error" && seen != seen_.end() && !seen_.contains(row.unless) &&
        seen->second.last + kNearbyLines >= line &&
        (!lacks_memory || (row.code == "collective_timeout" && seen->second.first < line)))
      return row.cause_at(seen->second.last, std::string(row.phrase));
  std::optional<StatedCause> phase;
  for (const Traceback& traceback : tracebacks_)
    if (traceback.frames.first <= line && line <= traceback.frames.last + kNearbyLines)
      phase = traceback.phase;
  if (lacks_memory && failed_allocation_ && failed_allocation_->is_fragmented &&
      (!phase || phase->kind == StatedCause::Kind::kFailureInStep)) {
    const MessageRow& row = *std::ranges::find(message_rows(), "fragmented", &MessageRow::kind);
    return row.cause_at(failed_allocation_->line, std::string(row.phrase));
  }
  if (!phase || (!lacks_memory && phase->kind == StatedCause::Kind::kFailureInStep)) return {};
  phase->text += lacks_memory ? " ran out of memory" : " failed";
  if (!lacks_memory) phase->fix = "Read the error after that frame. No training step has failed.";
  return phase;
}

std::vector<StatedCause> KnownMessages::causes(const std::optional<Note>& error) const {
  std::vector<StatedCause> all;
  if (const auto cause = error ? cause_of(*error) : std::nullopt) all.push_back(*cause);
  for (const MessageRow& row : message_rows())
    if (row.kind == "slow" && seen_.contains(row.phrase) && !seen_.contains(row.unless))
      all.push_back(row.cause_at(seen_.at(row.phrase).first, std::string(row.phrase)));
  return all;
}

}  // namespace stepcast
