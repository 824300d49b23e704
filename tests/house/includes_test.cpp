// Checks the structure of the source tree: every module includes only the modules that its
// stepcast_module() line links, and each outside library is known to one place.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

namespace {
namespace fs = std::filesystem;

const fs::path kRoot = STEPCAST_SOURCE_DIR;

/// By folder: the folders that a module may include, itself among them.
using Modules = std::map<std::string, std::set<std::string>>;

/// Returns the CMakeLists.txt of `folder`, with the files of its subdirectories in their places.
std::string declarations_in(const fs::path& folder) {
  const std::regex subdirectory(R"(add_subdirectory\((\w+)\))");
  std::ifstream in(folder / "CMakeLists.txt");
  std::string text;
  std::smatch match;
  for (std::string line; std::getline(in, line);)
    text += std::regex_match(line, match, subdirectory) ? declarations_in(folder / match.str(1))
                                                        : line + "\n";
  return text;
}

/// Reads the stepcast_module() lines. A module can link only those declared before it, so the
/// dependencies have no cycle.
Modules declared_modules() {
  const std::regex declaration(R"(^ *stepcast_module\(([a-z_/]+)([a-z_ ]*))");
  Modules modules;
  std::map<std::string, std::set<std::string>> by_name;
  for (const char* const top : {"sim", "kernels"}) {
    std::istringstream in(declarations_in(kRoot / top));
    for (std::string line; std::getline(in, line);) {
      std::smatch match;
      if (!std::regex_search(line, match, declaration)) continue;
      const std::string folder = match[1];
      if (folder == "front") continue;
      std::set<std::string>& allowed = modules[folder] = {folder};
      std::istringstream names(match[2]);
      for (std::string name; names >> name;)
        allowed.insert(by_name.at(name).begin(), by_name.at(name).end());
      by_name[fs::path(folder).filename()] = allowed;
      if (folder != "sim/report") continue;
      // The public API is no folder: it is sim/stepcast.h, which builds on the reports.
      (by_name["front"] = allowed).insert("sim/stepcast.h");
      modules["sim/stepcast.h"] = modules["sim/stepcast.cpp"] = by_name["front"];
    }
  }
  return modules;
}

/// Returns the module that has `path`, or an empty string.
std::string module_of(const Modules& modules, fs::path path) {
  while (!path.empty() && !modules.contains(path)) path = path.parent_path();
  return path;
}

/// By source file under sim/ and kernels/: what it includes, with the quotes or brackets.
std::map<std::string, std::vector<std::string>> includes_by_file() {
  std::map<std::string, std::vector<std::string>> files;
  for (const char* const top : {"sim", "kernels"})
    for (const auto& entry : fs::recursive_directory_iterator(kRoot / top)) {
      const fs::path kind = entry.path().extension();
      if (kind != ".h" && kind != ".cpp" && kind != ".cu") continue;
      std::vector<std::string>& included = files[entry.path().lexically_relative(kRoot)];
      std::ifstream in(entry.path());
      for (std::string line; std::getline(in, line);)
        if (line.starts_with("#include ")) included.push_back(line.substr(line.find(' ') + 1));
    }
  return files;
}

TEST(House, EveryModuleIncludesOnlyWhatItLinks) {
  const Modules modules = declared_modules();
  for (const auto& [file, included] : includes_by_file()) {
    const std::string module = module_of(modules, file);
    ASSERT_NE(module, "") << file << " is in no module";
    for (const std::string& header : included) {
      // The emulation of CUDA replaces two headers, and the build generates the .inc files.
      if (!header.starts_with('"') || header.starts_with("\"tests/emulation/") ||
          header.ends_with(".inc\""))
        continue;
      const std::string other = module_of(modules, header.substr(1, header.rfind('"') - 1));
      EXPECT_TRUE(modules.at(module).contains(other))
          << file << " includes " << header << ", which " << module << " does not link";
    }
  }
}

TEST(House, TheSimulatorIncludesNoApplication) {
  const auto is_above = [](const std::string& path) {
    return path.starts_with("sim/apps/") || path.starts_with("sim/question/") ||
           path.starts_with("kernels/") || path.starts_with("tools/");
  };
  for (const auto& [file, included] : includes_by_file())
    for (const std::string& header : included)
      EXPECT_TRUE(is_above(file) || !is_above(header.substr(1))) << file << " includes " << header;
}

// A folder such as sim/apps/interop has several modules, which could be on different layers.
TEST(House, NoFolderIncludesOneAboveIt) {
  const auto folder_of = [](const std::string& path) {
    return path.substr(
        0, path.find_first_of(
               "/.", std::string(path.starts_with("sim/apps/") ? "sim/apps/" : "sim/").size()));
  };
  std::map<std::string, std::set<std::string>> below;
  for (const auto& [file, included] : includes_by_file())
    for (const std::string& header : included)
      if (file.starts_with("sim/") && header.starts_with("\"sim/"))
        below[folder_of(file)].insert(folder_of(header.substr(1)));
  // The lowest layer is removed again and again, and only a cycle can remain.
  for (std::size_t left = 0; left != below.size();) {
    left = below.size();
    for (auto& [folder, included] : below)
      std::erase_if(included, [&, &own = folder](const std::string& other) {
        return other == own || !below.contains(other);
      });
    std::erase_if(below, [](const auto& folder) { return folder.second.empty(); });
  }
  for (const auto& [folder, included] : below)
    ADD_FAILURE() << folder << " includes " << *included.begin() << ", which leads to a cycle";
}

TEST(House, OffersReportsAndPagesDoNotAskForTheKindOfAWorkload) {
  const std::regex reader("(sim/(report|apps/html|apps/choose/offers)|tools/cli/common)/.*");
  const std::regex question(R"(is_captur|is_rl\b|WorkloadKind::|(\.|->)capture\b)");
  for (const auto& [file, included] : includes_by_file()) {
    if (!std::regex_match(file, reader)) continue;
    std::ifstream in(kRoot / file);
    for (std::string line; std::getline(in, line);)
      EXPECT_FALSE(std::regex_search(line, question)) << file << ": " << line;
  }
}

TEST(House, LoweringSeesNoTimesAndTheEngineNoPlan) {
  const Modules modules = declared_modules();
  EXPECT_FALSE(modules.at("sim/lowering").contains("sim/cost"));
  EXPECT_FALSE(modules.at("sim/scenario").contains("sim/lowering"));
  EXPECT_FALSE(modules.at("sim/engine").contains("sim/plan"));
  EXPECT_FALSE(modules.at("kernels/cuda/ops").contains("kernels/cpu"));
}

// Reports read a workload only through sim/workload/step_facts.h, which the builder of a job fills
// in. Only the report of a search prints plans.
TEST(House, ReportsAndPricesReadOnlyTheFactsOfAWorkload) {
  const std::regex reader(
      "sim/(report|apps/html|evidence|run|apps/choose/offers|predict/result)/.*");
  const std::regex member(R"(scenario(\.|->)(model|training|traits)\b)");
  for (const auto& [file, included] : includes_by_file()) {
    // These two build the questions of a search, and the third names a type in the public report.
    if (!std::regex_match(file, reader) || file == "sim/apps/choose/offers/size_search.cpp" ||
        file == "sim/apps/choose/offers/cluster_plans.cpp" ||
        file == "sim/predict/result/step_report.h")
      continue;
    for (const std::string& header : included)
      EXPECT_FALSE(header.starts_with("\"sim/model/") || header.starts_with("\"sim/plan/") ||
                   header.starts_with("\"sim/predict/described/"))
          << file << " includes " << header;
    std::ifstream in(kRoot / file);
    for (std::string line; std::getline(in, line);)
      EXPECT_FALSE(std::regex_search(line, member)) << file << ": " << line;
  }
}

TEST(House, KernelsAreBelowThePagesAndTheSearch) {
  for (const auto& [module, allowed] : declared_modules()) {
    if (!module.starts_with("kernels/")) continue;
    for (const char* above : {"sim/apps/html/pages", "sim/apps/html/drawing",
                              "sim/apps/choose/study", "sim/apps/choose/search"})
      EXPECT_FALSE(allowed.contains(above)) << module << " links " << above;
  }
}

TEST(House, OnlyTheModelModuleReadsHowAModelIsStored) {
  const std::regex member(R"((\.|->)composition\b)");
  for (const auto& [file, included] : includes_by_file()) {
    std::ifstream in(kRoot / file);
    for (std::string line; !file.starts_with("sim/model/") && std::getline(in, line);)
      EXPECT_FALSE(line.find("composition") != std::string::npos && std::regex_search(line, member))
          << file << ": use composition_of() or parts.h";
  }
}

TEST(House, EachOutsideLibraryIsKnownToOnePlace) {
  const std::map<std::string, std::string> places = {
      {"<simgrid", "sim/network/simgrid/"}, {"<nlohmann", "sim/base/"},
      {"<archive", "sim/base/input/"},      {"<sqlite3", "sim/apps/choose/study/"},
      {"<cblas", "kernels/cpu/"},           {"<cuda", "kernels/cuda/"},
      {"<cublas", "kernels/cuda/"},         {"<cudnn", "kernels/cuda/"},
      {"<nccl", "kernels/cuda/"},           {"<mma", "kernels/cuda/"},
      {"<omp", "kernels/onednn/"},          {"<oneapi", "kernels/onednn/"}};
  for (const auto& [file, included] : includes_by_file())
    for (const std::string& header : included)
      for (const auto& [library, place] : places)
        EXPECT_TRUE(!header.starts_with(library) || file.starts_with(place))
            << file << " includes " << header << ", which belongs in " << place;
}

TEST(House, NoFolderOfSourcesHasMoreThanFiftyFiles) {
  std::map<fs::path, int> files;
  for (const char* const top : {"sim", "kernels", "tools/cli"})
    for (const auto& entry : fs::recursive_directory_iterator(kRoot / top))
      if (entry.is_regular_file() && entry.path().extension() != ".md")
        ++files[entry.path().parent_path()];
  for (const auto& [folder, count] : files) EXPECT_LE(count, 50) << folder;
}

TEST(House, TheTopLevelHoldsNothingElse) {
  const std::set<std::string> agreed = {"CMakeLists.txt", "sim",       "kernels", "models",
                                        "topologies",     "scenarios", "tests",   "tools",
                                        "README.md",      "LICENSE"};
  for (const auto& entry : fs::directory_iterator(kRoot)) {
    const std::string name = entry.path().filename();
    const bool built = name.starts_with("build");
    EXPECT_TRUE(name.starts_with(".") || built || agreed.contains(name)) << name;
  }
}

}  // namespace
