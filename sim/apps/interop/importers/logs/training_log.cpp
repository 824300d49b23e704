#include "sim/apps/interop/importers/logs/training_log.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include "sim/apps/interop/importers/logs/gpu_name.h"
#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/apps/interop/importers/logs/printed_model.h"
#include "sim/apps/interop/importers/logs/rl_signs.h"
#include "sim/apps/interop/importers/logs/trainer_arguments.h"
#include "sim/apps/interop/importers/logs/unsloth_banner.h"
#include "sim/apps/interop/timings/event_reader.h"
#include "sim/apps/interop/timings/times_recorder.h"
#include "sim/base/input/input_file.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr std::uint64_t kAnyLogSize = std::numeric_limits<std::uint64_t>::max();
/// Programs print their versions when they start, so only this many lines are searched for them.
constexpr std::int64_t kVersionLines = 2000;

TrainingLog with_times(TrainingLog log, TimesRecorder recorder) {
  log.times = std::make_shared<const LoggedTimes>(std::move(recorder).finish());
  log.has_steps = log.times->has_steps();
  return log;
}

}  // namespace

Bytes logged_size(std::optional<double> amount, double unit) {
  return Bytes(std::llround(std::min(amount.value_or(0) * unit, 1e15)));
}

TrainingLog read_training_log(const std::string& file,
                              const std::function<void(double)>& progress) {
  const InputFile input(file, kAnyLogSize);
  const auto report_progress = [&] {
    if (progress) progress(input.share_read());
  };
  ByteStream bytes = input.contents();
  TimesRecorder recorder;
  if (is_event_stream(bytes)) {
    record_events(bytes, recorder, report_progress);
    return with_times({.file = file}, std::move(recorder));
  }
  constexpr std::uint64_t kSearchedBytes = std::uint64_t{256} << 20;
  // The first reader that recognizes the log is used. The Trainer's reader comes last because it
  // accepts any log with progress bars, which every framework may print.
  const std::array readers = {megatron_log_reader(file), torchtitan_log_reader(),
                              trainer_state_reader(), llama_factory_log_reader(),
                              trainer_log_reader()};
  std::string gpu, rl_sign;
  std::string_view method;
  PrintedModel model;
  UnslothBanner unsloth;
  PackageVersions versions;
  bool shows_checkpointing = false, is_json = false, is_unknown = false, is_searched = false;
  ByteStream text = utf8_stream(bytes);
  recorder.preview(text);
  for_each_log_line(
      text,
      [&](const PlainLine& line) {
        // Skip comment lines, because scripts and configuration files may quote log output in them.
        if (line.text.starts_with('#')) return;
        recorder.add(line);
        if (is_unknown && (is_searched || recorder.is_routine_line())) return;
        for (const auto& reader : readers) {
          reader->add(line);
          if (!reader->take_run_start()) continue;
          recorder.begin_run();
          method = "";
          // A process warns only once, so only a new list of arguments outdates the warning.
          shows_checkpointing &= !begins_trainer_arguments(line);
        }
        model.add(line);
        unsloth.add(line);
        if (line.number <= kVersionLines) add_versions_in(line.text, versions);
        if (line.number == 1) is_json = line.text.starts_with("{\"") || line.text == "{ ";
        if (rl_sign.empty()) rl_sign = rl_sign_in(line.text, is_json);
        if (method.empty()) method = method_of_metrics(line.text, is_json);
        shows_checkpointing |= line.has("is incompatible with gradient checkpointing");
        if (std::string named = gpu_named_in(line.text); !named.empty()) gpu = std::move(named);
      },
      [&](std::uint64_t read) {
        report_progress();
        is_searched = read >= kSearchedBytes;
        is_unknown =
            std::ranges::none_of(readers, [](const auto& reader) { return reader->has_begun(); });
        return !is_unknown || !is_searched || recorder.has_records();
      });
  TrainingLog log;
  for (const auto& reader : readers)
    if (log.format == LogFormat::kUnknown) log = reader->finish();
  log.file = file;
  log.gpu = std::move(gpu);
  log.shows_checkpointing = shows_checkpointing;
  log.model = model.finish();
  log.model.parameters = log.stated(RunFact::kParameters);
  log.model.trainable_parameters = log.trainable_parameters;
  log.rl_sign = std::move(rl_sign);
  if (!method.empty() && (method != "kto" || log.has_preference_rewards))
    log.trainer_settings["trainer"] = method;
  log.versions = std::move(versions);
  unsloth.complete(log);
  return with_times(std::move(log), std::move(recorder));
}

TrainingLog read_event_files(std::span<const std::string> files) {
  STEPCAST_CHECK(!files.empty(), "a run has at least one event file");
  std::vector<std::pair<double, std::string>> by_date;
  for (const std::string& file : files) {
    ByteStream bytes = InputFile(file, kAnyLogSize).contents();
    by_date.emplace_back(first_event_date(bytes), file);
  }
  std::ranges::sort(by_date);
  TimesRecorder recorder;
  for (const auto& [date, file] : by_date) {
    recorder.note_pause(StepInterval::Kind::kRestart);
    record_events(InputFile(file, kAnyLogSize).contents(), recorder);
  }
  return with_times({.file = by_date.back().second}, std::move(recorder));
}

void reject_rl_log(const TrainingLog& log) {
  if (!log.rl_sign.empty())
    throw Error(ErrorKind::kUnsupported,
                {{.file = log.file, .message = rl_run_message(log.rl_sign), .unsupported = true}});
}

TrainingLog completed_log(TrainingLog log, const TrainingLog& other) {
  const auto complete = [&]<typename Value>(Value TrainingLog::*member) {
    if (log.*member == Value()) log.*member = other.*member;
  };
  complete(&TrainingLog::format);
  complete(&TrainingLog::gpu);
  complete(&TrainingLog::shows_checkpointing);
  complete(&TrainingLog::rl_sign);
  log.versions.insert(other.versions.begin(), other.versions.end());
  if (log.model.config.empty() && (log.model.name.empty() || !other.model.config.empty()))
    log.model = other.model;
  std::shared_ptr<const LoggedTimes> second = other.times;
  if (!log.has_steps && (other.has_steps || !log.times)) {
    std::swap(log.times, second);
    log.has_steps = other.has_steps;
  }
  // A failure counts in any file of a run, whichever file gives the step times.
  if (second) {
    LoggedTimes times = *log.times;
    if (const auto error = second->ending.warning();
        error && (error->code == kLogEndsOutOfMemory || !times.ending.warning()))
      times.ending = second->ending;
    std::ranges::copy(second->health, std::back_inserter(times.health));
    log.times = std::make_shared<const LoggedTimes>(std::move(times));
  }
  if (other.format != LogFormat::kTrainer) return log;
  if (log.format == LogFormat::kProgressBar) log.format = other.format;
  log.facts.insert(other.facts.begin(), other.facts.end());
  log.trainer_settings.insert(other.trainer_settings.begin(), other.trainer_settings.end());
  if (log.whole_run_seconds_per_step == 0 || other.resumed_at > 0) {
    log.whole_run_seconds_per_step = other.whole_run_seconds_per_step;
    log.resumed_at = other.resumed_at;
  }
  for (const auto count : {&LoggedWork::flops, &LoggedWork::padded_tokens, &LoggedWork::real_tokens,
                           &LoggedWork::samples})
    if (log.work.*count == 0) log.work.*count = other.work.*count;
  log.work.may_halve_4_bit_weights |= other.work.may_halve_4_bit_weights;
  if (log.memory.allocated == Bytes(0) && log.memory.reserved == Bytes(0))
    log.memory = other.memory;
  complete(&TrainingLog::tracks_cpu_memory);
  complete(&TrainingLog::trainer_arguments);
  complete(&TrainingLog::trainable_parameters);
  complete(&TrainingLog::samples);
  complete(&TrainingLog::total_steps);
  complete(&TrainingLog::epochs);
  complete(&TrainingLog::has_preference_rewards);
  return log;
}

}  // namespace stepcast
