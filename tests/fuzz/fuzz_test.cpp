// Runs every fuzz target briefly on realistic inputs. They are mutated from a fixed seed, so each
// build sees the same ones. tools/fuzz runs longer, guided by coverage.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <random>

#include "sim/base/file_io.h"

using Target = int(const std::uint8_t* data, std::size_t size);
extern "C" {
Target fuzz_json, fuzz_quantity, fuzz_table, fuzz_log, fuzz_matrix, fuzz_xml, fuzz_trace,
    fuzz_script, fuzz_configuration, fuzz_training_log, fuzz_record;
}

namespace stepcast {
namespace {

constexpr std::size_t kMaxBytes = 8192;

struct Parser {
  std::string name;  ///< also names the seed folder, tests/fuzz/seeds/NAME
  Target* target;
  int inputs = 5000;  ///< They take a second or two at most.
};

std::vector<std::string> seeds_of(const std::string& parser) {
  std::vector<std::filesystem::path> files;
  for (const auto& entry :
       std::filesystem::directory_iterator(STEPCAST_SOURCE_DIR "/tests/fuzz/seeds/" + parser))
    files.push_back(entry.path());
  std::ranges::sort(files);
  std::vector<std::string> seeds;
  for (const auto& file : files) seeds.push_back(read_file_bytes(file.string(), kMaxBytes));
  return seeds;
}

/// What libFuzzer does to inputs, in short: pieces are cut, moved, doubled and overwritten.
class Changes {
 public:
  explicit Changes(std::vector<std::string> seeds) : seeds_(std::move(seeds)) {}

  std::string next() {
    std::string text = any_seed();
    for (std::size_t left = 1 + below(4); left > 0; --left) change(text);
    text.resize(std::min(text.size(), kMaxBytes));
    return text;
  }

 private:
  /// The engine gives the same numbers everywhere, the library's distributions do not.
  std::size_t below(std::size_t bound) { return bound == 0 ? 0 : random_() % bound; }
  const std::string& any_seed() { return seeds_[below(seeds_.size())]; }

  void change(std::string& text) {
    static const std::array<std::string, 14> kPieces = {
        "0", "-1",   "99999999999999999999", "1e309", "nan", "\"", "\n",
        "#", "\xFF", std::string(1, '\0'),   ",",     ";",   "<",  "\xEF\xBB\xBF"};
    const std::size_t at = below(text.size() + 1),
                      length = below(std::min<std::size_t>(64, text.size() - at) + 1);
    switch (below(6)) {
      case 0:
        text.erase(at, length);
        break;
      case 1:
        text.insert(below(text.size() + 1), text.substr(at, length));
        break;
      case 2:
        text.replace(at, length, kPieces[below(kPieces.size())]);
        break;
      case 3:
        if (at < text.size()) text[at] = static_cast<char>(text[at] ^ (1 << below(8)));
        break;
      case 4: {
        const std::string& other = any_seed();
        text = text.substr(0, at) + other.substr(below(other.size() + 1));
        break;
      }
      default:
        text.resize(at);
    }
  }

  std::vector<std::string> seeds_;
  std::mt19937 random_{1};
};

class Fuzz : public testing::TestWithParam<Parser> {};

TEST_P(Fuzz, AnErrorIsTheWorstThatBadInputGets) {
  const std::vector<std::string> seeds = seeds_of(GetParam().name);
  ASSERT_FALSE(seeds.empty());
  Changes changes(seeds);
  for (int i = 0; i < GetParam().inputs; ++i) {
    const std::string text = changes.next();
    try {
      GetParam().target(reinterpret_cast<const std::uint8_t*>(text.data()), text.size());
    } catch (const std::exception& finding) {
      FAIL() << finding.what() << "\ninput " << i << ": " << testing::PrintToString(text);
    }
  }
}

INSTANTIATE_TEST_SUITE_P(
    Parsers, Fuzz,
    testing::Values(Parser{"json", fuzz_json}, Parser{"quantity", fuzz_quantity},
                    Parser{"table", fuzz_table}, Parser{"log", fuzz_log},
                    Parser{"matrix", fuzz_matrix}, Parser{"xml", fuzz_xml},
                    Parser{"trace", fuzz_trace}, Parser{"script", fuzz_script, 1000},
                    Parser{"configuration", fuzz_configuration, 1000},
                    Parser{"training_log", fuzz_training_log, 1000}, Parser{"record", fuzz_record}),
    [](const auto& of) { return of.param.name; });

}  // namespace
}  // namespace stepcast
