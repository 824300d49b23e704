#include "tools/cli/common/progress.h"

#include <unistd.h>

#include <cstdio>
#include <cstdlib>

#include "sim/base/printed.h"

namespace stepcast::cli {
namespace {

constexpr int kBarWidth = 40;
constexpr auto kPatience = std::chrono::seconds(1);
constexpr auto kBetweenBars = std::chrono::milliseconds(100);
constexpr auto kBetweenLines = std::chrono::seconds(10);

/// Returns whether to show progress by redrawing a single line. This is done in a terminal, and in
/// commands run by `stepcast serve`, which shows the latest line in the browser.
bool redraws_progress() {
  return ::isatty(STDERR_FILENO) == 1 || std::getenv("STEPCAST_REDRAW_PROGRESS") != nullptr;
}

}  // namespace

Progress::Progress(std::string what)
    : what_(std::move(what)), terminal_(redraws_progress()), start_(Clock::now()), last_(start_) {}

Progress::~Progress() {
  // Erase the progress bar so that later output starts on an empty line.
  if (drawn_) std::fprintf(stderr, "\r\033[K");
}

void Progress::update(std::size_t done, std::size_t total) {
  const Clock::time_point now = Clock::now();
  const Clock::duration pause = terminal_ ? Clock::duration(kBetweenBars) : kBetweenLines;
  if (now - start_ < kPatience || now - last_ < pause) return;
  last_ = now;
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(now - start_).count();
  if (!terminal_) {
    std::fprintf(stderr, "%zu of %zu %s, %lld s\n", done, total, what_.c_str(),
                 static_cast<long long>(seconds));
    return;
  }
  const int filled = total == 0 ? 0 : static_cast<int>(kBarWidth * done / total);
  std::fprintf(stderr, "\r[%.*s%*s] %zu of %zu %s, %lld s\033[K", filled,
               "########################################", kBarWidth - filled, "", done, total,
               what_.c_str(), static_cast<long long>(seconds));
  std::fflush(stderr);
  drawn_ = true;
}

Activity::Activity(std::string what, Start start)
    : what_(std::move(what)),
      teller_([this, start](const std::stop_token& stop) { tell(stop, start); }) {}

Activity::~Activity() {
  teller_.request_stop();
  stopped_.notify_all();
}

void Activity::now(std::string what) {
  const std::scoped_lock lock(mutex_);
  what_ = std::move(what);
}

void Activity::report(std::string result) {
  const std::scoped_lock lock(mutex_);
  if (redraws_progress())
    std::fprintf(stderr, "\r%s\033[K\n", result.c_str());
  else
    what_ = std::move(result);
}

void Activity::advance(double share) {
  const std::scoped_lock lock(mutex_);
  const bool starts = !first_ || share < latest_.done;
  latest_ = {.done = share, .at = Clock::now()};
  if (starts) first_ = latest_;
}

std::optional<double> Activity::seconds_left() const {
  if (!first_ || latest_.done <= first_->done || latest_.at - first_->at < kPatience)
    return std::nullopt;
  const std::chrono::duration<double> spent = latest_.at - first_->at;
  return spent.count() * (1 - latest_.done) / (latest_.done - first_->done);
}

void Activity::tell(const std::stop_token& stop, Start first) {
  const bool terminal = redraws_progress();
  const Clock::time_point start = Clock::now();
  Clock::time_point last = first == Start::kEarly ? start - kBetweenLines : start;
  bool drawn = false, has_estimated = false;
  std::unique_lock lock(mutex_);
  for (Clock::duration pause = kPatience;
       !stopped_.wait_for(lock, stop, pause, [&] { return stop.stop_requested(); });
       pause = kBetweenBars) {
    const Clock::time_point now = Clock::now();
    const std::optional<double> left = seconds_left();
    // Outside a terminal, print only one line per kBetweenLines. The first estimate of the
    // remaining time is printed immediately if it predicts a long wait.
    const bool is_news = left && !has_estimated && *left >= kBetweenLines.count();
    if (!terminal && !is_news && now - last < kBetweenLines) continue;
    last = now;
    has_estimated = left.has_value();
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(now - start).count();
    std::string text = printed("%s, %lld s", what_.c_str(), static_cast<long long>(seconds));
    if (left) text += printed(", about %.0f s left", *left);
    std::fprintf(stderr, terminal ? "\r%s\033[K" : "%s\n", text.c_str());
    std::fflush(stderr);
    drawn = true;
  }
  if (terminal && drawn) std::fprintf(stderr, "\r\033[K");
}

}  // namespace stepcast::cli
