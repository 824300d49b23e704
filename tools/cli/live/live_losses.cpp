#include "tools/cli/live/live_losses.h"

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/base/output/output_path.h"
#include "sim/base/printed.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {
namespace {

constexpr const char* kHeader = "step,loss\n";

std::string line(std::int64_t step, double loss) {
  return printed("%lld,%.9g\n", static_cast<long long>(step), loss);
}

}  // namespace

void LossFile::update(const std::vector<double>& losses) {
  if (!out_.is_open() || losses.size() < written_) {
    if (is_stream(file_)) return;  // A stream gets the losses once, from write_losses().
    try {
      write_text_file_atomically(file_, kHeader);
    } catch (const Error&) {
      return;
    }
    out_ = std::ofstream(file_, std::ios::app);
    written_ = 0;
  }
  for (; written_ < losses.size(); ++written_)
    out_ << line(first_step_ + static_cast<std::int64_t>(written_), losses[written_]);
  out_.flush();
}

void write_losses(const std::vector<double>& losses, std::int64_t first_step, bool complete,
                  const std::string& file) {
  std::string text = kHeader;
  for (const double loss : losses) text += line(first_step++, loss);
  if (!complete) text += "# incomplete: the run ended early\n";
  write_output(file, text);
}

}  // namespace stepcast::cli
