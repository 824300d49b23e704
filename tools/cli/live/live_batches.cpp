#include "tools/cli/live/live_batches.h"

#include "kernels/runtime/live/image_source.h"
#include "kernels/runtime/live/text_source.h"
#include "kernels/runtime/training/image_folder.h"
#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/model/composition.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {

std::unique_ptr<BatchSource> live_batches(const std::string& text, bool holds_out,
                                          const Scenario& scenario, std::uint64_t seed) {
  if (counts_samples(scenario.model)) {
    const Composition& composition = composition_of(scenario.model);
    if (!text.empty())
      throw Error(ErrorKind::kUnsupported, "--text is for models that read text, but " +
                                               scenario.model.name + " reads " +
                                               composition.samples + "; remove the option");
    constexpr std::int64_t kPatterns =
        10;  // the number of stripe patterns for a model without classes
    return std::make_unique<StripesTask>(composition.sample.height, composition.sample.width,
                                         composition.classes > 0 ? composition.classes : kPatterns,
                                         seed);
  }
  if (text.empty()) return std::make_unique<CountingTask>(scenario.model.vocab_size, seed);
  if (scenario.model.vocab_size < 256)
    throw Error(
        ErrorKind::kUnsupported,
        "--text needs a model.vocab_size of 256 or more, one token ID per byte value; it is " +
            std::to_string(scenario.model.vocab_size));
  return std::make_unique<TextTask>(read_file_bytes(text, kMaxTextBytes), scenario.training.seq_len,
                                    seed, text, holds_out);
}

std::unique_ptr<BatchSource> live_images(const std::string& folder, bool holds_out,
                                         const Scenario& scenario, std::uint64_t seed) {
  const Model& model = scenario.model;
  if (counted_in(model) != "images")
    throw Error(ErrorKind::kUnsupported, "--images is for models that read images, and " +
                                             model.name + " reads " + counted_in(model) +
                                             "; remove the option");
  Progress progress("images");
  const ImageFolder::Settings settings{
      .shape = composition_of(model).sample,
      .classes = composition_of(model).classes,
      .seed = seed,
      .holds_out = holds_out,
      .progress = [&](std::size_t done, std::size_t total) { progress.update(done, total); }};
  return std::make_unique<ImageFolder>(folder, settings);
}

}  // namespace stepcast::cli
