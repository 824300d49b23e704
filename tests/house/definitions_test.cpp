// Checks the one-definition rule. The project has one namespace, and the linker silently merges
// inline functions and destructors of the same name, which can corrupt memory. So no two files that
// one program may link define the same type, inline function or inline variable.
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

/// "(const Layout& rows, int n = 1)" becomes "(const Layout&,int)".
std::string types_of(const std::string& parameters) {
  static const std::regex kName(R"(([\w>&*]) ?\b\w+( = [^,]*)?(?=[,)]))"), kSpace(R"(\s+)");
  const std::string line = std::regex_replace(parameters, kSpace, " ");
  return std::regex_replace(std::regex_replace(line, kName, "$1"), std::regex(", "), ",");
}

/// Which definitions are asked for.
enum class Scope {
  kShared,  ///< definitions with external linkage, qualified by their namespace
  kOwn,     ///< in unnamed namespaces: all functions and constants, too
};

/// Returns the names that `code` defines. Relies on clang-format, which leaves only namespace-scope
/// declarations unindented, and ends a multi-line namespace with a comment.
std::vector<std::string> definitions(std::istream& code, Scope scope = Scope::kShared) {
  static const std::regex kNamespace(R"(namespace ([\w:]*) ?\{)"), kEnd(R"(\}  // namespace.*)"),
      kDeclaration(R"((?!template <.*>$)\w.*)"),
      kType(R"((?:template <.*> )?(?:class|struct|union|enum class|enum) (?:alignas\(.*\) )?)"
            R"((\w+(?:<.*>)?)(?: final)?(?: :.*)?(?: \{.*)?)"),
      kFunction(R"((?:template <.*> )?(?:inline|constexpr) [^=({]*?(\w+)(\([^{]*\)).*\{.*)"),
      kVariable(R"(inline [^=({]*?(\w+)(?:\[.*\])?(?: =|\{|;).*)"),
      kOwnFunction(R"([^=({]*?[ *&](\w+)(\([^{]*\)).*\{.*)"),
      kOwnVariable(R"((?:constexpr|const) [^=({]*?(\w+)(?:\[.*\])?(?: =|\{|;).*)");
  const bool own = scope == Scope::kOwn;
  std::vector<std::string> names, scopes;
  int inside = 0;  // lines of the namespace that began last
  for (std::string line; std::getline(code, line);) {
    std::smatch match;
    ++inside;
    if (std::regex_match(line, match, kNamespace)) {
      scopes.push_back(match[1]);
      inside = 0;
    } else if (std::regex_match(line, kEnd) || (line == "}" && inside == 2)) {
      scopes.pop_back();
    } else if (scopes.empty() || scopes.back().empty() != own) {
      continue;  // macros, or the other scope
    } else if (std::regex_match(line, match, kType)) {
      names.push_back(scopes.back() + "::" + match[1].str());
    } else if (own ? std::regex_match(line, kDeclaration)
                   : line.starts_with("inline ") || line.starts_with("constexpr ")) {
      for (std::string more;
           line.find_first_of("{;") == std::string::npos && std::getline(code, more);)
        line += more;
      if (std::regex_match(line, match, own ? kOwnFunction : kFunction))
        names.push_back(scopes.back() + "::" + match[1].str() + types_of(match[2]));
      else if (std::regex_match(line, match, own ? kOwnVariable : kVariable))
        names.push_back(scopes.back() + "::" + match[1].str());
    }
  }
  return names;
}

std::vector<std::string> definitions(const std::string& code, Scope scope = Scope::kShared) {
  std::istringstream in(code);
  return definitions(in, scope);
}

TEST(Definitions, AreTypesInlineFunctionsAndInlineVariables) {
  const std::vector<std::string> expected = {
      "a::Kind",          "a::Plan",   "a::Bench",  "a::Hash<Key>", "a::scaled(const Layout&,int)",
      "a::text_of(Kind)", "a::kShape", "a::kLimit", "b::c::Part"};
  EXPECT_EQ(definitions(R"(#include "x.h"
namespace a {
class OnlyDeclared;
namespace library {
class Elsewhere;
}
enum class Kind : std::uint8_t { kOne };
struct Plan {
  struct Inner {};
};
class Bench final : public Base<Plan>,
                    public Other {
};
template <>
struct Hash<Key> {
};
inline Layout scaled(const Layout& layout,
                     int times = 2) {
}
constexpr std::string_view text_of(Kind kind) {
}
void declared(int n);
inline constexpr int kShape[] = {
    1,
};
inline constexpr double kLimit = 1;
constexpr int kOfEachFile = 1;
namespace {
struct Own {};
}  // namespace
}  // namespace a
namespace b::c {
struct Part {};
}  // namespace b::c
)"),
            expected);
}

TEST(Definitions, OfAFileAloneStandInUnnamedNamespaces) {
  const std::vector<std::string> expected = {"::Own", "::Of", "::kOwn", "::of(const Plan&,int)",
                                             "::any(const T&)"};
  EXPECT_EQ(definitions(R"(#include "x.h"
namespace a {
struct Shared {};
namespace {
struct Own {};
template <int kSize>
class Of {
};
using Walk = std::vector<int>;
constexpr int kOwn[] = {1, 2};
std::string of(const Plan& plan,
               int times) {
  return other(plan) {};
}
template <typename T>
bool any(const T& value) {
}
void only_declared(int n);
void Own::member() {
}
}  // namespace
int of(int n) {
}
}  // namespace a
)",
                        Scope::kOwn),
            expected);
}

/// Returns a key for the program that links `file`. All source files of stepcast are linked
/// together, and each test program adds the files of its folder.
std::string program_of(const fs::path& file) {
  const fs::path part = fs::relative(file, STEPCAST_SOURCE_DIR);
  if (*part.begin() != "tests") return "";
  return part.parent_path() == "tests/support" ? "" : part.parent_path().string();
}

TEST(House, NoTwoFilesOfAProgramDefineTheSame) {
  std::map<std::string, std::map<std::string, std::vector<std::string>>> found;  // name, program
  for (const char* folder : {"sim", "kernels", "tools", "tests"})
    for (const auto& entry :
         fs::recursive_directory_iterator(fs::path(STEPCAST_SOURCE_DIR) / folder)) {
      const fs::path kind = entry.path().extension();
      if (kind != ".h" && kind != ".cpp" && kind != ".cu") continue;
      std::ifstream code(entry.path());
      for (const std::string& name : definitions(code))
        found[name][program_of(entry.path())].push_back(entry.path());
    }
  EXPECT_GT(found.size(), 500U);
  for (const auto& [name, programs] : found)
    for (const auto& [program, files] : programs) {
      std::vector<std::string> together = files;
      if (const auto product = programs.find(""); !program.empty() && product != programs.end())
        together.insert(together.end(), product->second.begin(), product->second.end());
      EXPECT_EQ(together.size(), 1U)
          << name << " is defined in " << together.front() << " and " << together.back()
          << ": rename one, or put what only its file needs into an unnamed namespace";
    }
}

/// A unity build (tools/quickstart) halves the build time by compiling a module as one file, so
/// file-local names must be unique in their module. The compiler reports the clashes between the
/// modules of one unit (sim/CMakeLists.txt).
TEST(House, NoTwoFilesOfARoomHaveOwnThingsOfOneName) {
  std::map<std::string, std::set<fs::path>> found;  // by module and name
  const auto add_module = [&](const fs::path& folder) {
    for (const auto& entry : fs::recursive_directory_iterator(folder)) {
      if (entry.path().extension() != ".cpp") continue;
      std::ifstream code(entry.path());
      for (const std::string& name : definitions(code, Scope::kOwn))
        found[folder.filename().string() + name].insert(entry.path());
    }
  };
  for (const auto& folder : fs::directory_iterator(fs::path(STEPCAST_SOURCE_DIR) / "sim"))
    if (folder.is_directory() && folder.path().filename() != "apps") add_module(folder.path());
  for (const auto& group : fs::directory_iterator(fs::path(STEPCAST_SOURCE_DIR) / "sim/apps"))
    if (group.path().filename() == "schema")
      add_module(group.path());
    else if (group.is_directory())
      for (const auto& folder : fs::directory_iterator(group))
        if (folder.is_directory()) add_module(folder.path());
  add_module(fs::path(STEPCAST_SOURCE_DIR) / "tools/cli");
  EXPECT_GT(found.size(), 1000U);
  for (const auto& [name, files] : found)
    EXPECT_EQ(files.size(), 1U) << name << " is defined in " << *files.begin() << " and "
                                << *files.rbegin() << ": rename one";
}

}  // namespace
