#include "sim/scenario/resolve.h"

#include <gtest/gtest.h>

#include "sim/base/error.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {
namespace fs = std::filesystem;

class Resolve : public ::testing::Test {
 protected:
  Resolve() {
    folder_.write("library/models/alpha.json", R"({"is": "alpha"})");
    folder_.write("library/models/beta.json", "{}");
    folder_.write("work/own.json", R"({"is": "own"})");
    folder_.write("work/deep/inner.json", "{}");
    folder_.write("secret.json", "{}");
  }

  JsonDocument resolve_from_work(const std::string& name) const {
    return resolve(name, folder_.path("work"), library_, &Library::model_file);
  }

  /// The message of the refusal; it names no file, so that the caller can name the place.
  std::string refusal(const std::string& name) const {
    try {
      resolve_from_work(name);
    } catch (const Error& error) {
      EXPECT_EQ(error.kind(), ErrorKind::kInput) << name;
      EXPECT_EQ(error.problems().front().file, "") << name;
      return error.what();
    }
    ADD_FAILURE() << name << " was resolved";
    return "";
  }

  ScratchFolder folder_;
  Library library_{.root = folder_.path("library")};
};

TEST_F(Resolve, ABareNameIsShipped) {
  EXPECT_EQ(resolve_from_work("alpha").root().member("is")->as_string(), "alpha");
}

TEST_F(Resolve, APathIsBesideTheFileThatNamesIt) {
  EXPECT_EQ(resolve_from_work("./own.json").root().member("is")->as_string(), "own");
  EXPECT_EQ(resolve_from_work("own.json").root().member("is")->as_string(), "own");
  EXPECT_NO_THROW(resolve_from_work("deep/inner.json"));
  EXPECT_NO_THROW(resolve_from_work("deep/../own.json"));
}

TEST_F(Resolve, MessagesNameFilesAsTheyWereReached) {
  EXPECT_EQ(resolve_from_work("./deep/../own.json").file(), folder_.path("work/own.json"));
}

TEST_F(Resolve, APathMayLeadAnywhere) {
  folder_.write("models/above.json", R"({"is": "above"})");
  EXPECT_EQ(resolve_from_work("../models/above.json").root().member("is")->as_string(), "above");
  EXPECT_EQ(resolve_from_work("../models/above.json").file(), folder_.path("models/above.json"));
  EXPECT_EQ(resolve_from_work(folder_.path("work/own.json")).root().member("is")->as_string(),
            "own");
}

TEST_F(Resolve, NoPathLeavesTheFolderInAConfinedLibrary) {
  library_.confined = true;
  const std::string leaves = "points outside the folder";
  for (const std::string& path :
       {std::string("../secret.json"), std::string("deep/../../secret.json"),
        folder_.path("secret.json"), folder_.path("work/own.json"),
        std::string("../work-of-others/own.json"), std::string("/etc/passwd")})
    EXPECT_NE(refusal(path).find(leaves), std::string::npos) << path;
}

TEST_F(Resolve, NoSymbolicLinkLeavesTheFolderInAConfinedLibrary) {
  library_.confined = true;
  fs::create_symlink(folder_.path("secret.json"), folder_.path("work/link.json"));
  fs::create_directory_symlink(folder_.root(), folder_.path("work/up"));
  fs::create_symlink(folder_.path("work/own.json"), folder_.path("work/alias.json"));
  EXPECT_NE(refusal("link.json").find("points outside the folder"), std::string::npos);
  EXPECT_NE(refusal("up/secret.json").find("points outside the folder"), std::string::npos);
  EXPECT_NO_THROW(resolve_from_work("alias.json"));
}

TEST_F(Resolve, LinksInACircleAreRefused) {
  fs::create_symlink("b.json", folder_.path("work/a.json"));
  fs::create_symlink("a.json", folder_.path("work/b.json"));
  EXPECT_NE(refusal("a.json"), "");
}

TEST_F(Resolve, AFileThatIsNotThereIsAMistakeOfTheReference) {
  EXPECT_NE(refusal("./nowhere.json").find("No such file"), std::string::npos);
  EXPECT_NE(refusal("./deep/").find("not a regular file"), std::string::npos);
}

TEST_F(Resolve, AnUnknownNameListsWhatIsShipped) {
  const std::string message = refusal("alhpa");
  EXPECT_NE(message.find("did you mean \"alpha\"?"), std::string::npos) << message;
  EXPECT_NE(message.find("Shipped: alpha beta"), std::string::npos) << message;
  EXPECT_NE(message.find("./my-file.json"), std::string::npos) << message;
}

TEST(ShippedNames, AWrongOneListsOnlyTheMostSimilar) {
  try {
    load_model("llama3", Library{STEPCAST_SOURCE_DIR});
    ADD_FAILURE() << "the name was accepted";
  } catch (const Error& error) {
    const std::string message = error.what();
    EXPECT_NE(message.find(" llama3-70b "), std::string::npos) << message;
    EXPECT_EQ(message.find("bert"), std::string::npos) << message;
    EXPECT_LT(message.size(), 240U) << message;
  }
}

TEST(ShippedNames, LibrariesFindTheirStack) {
  const auto software = [](const char* name) {
    return load_stack(name, Library{STEPCAST_SOURCE_DIR}).software.name;
  };
  EXPECT_EQ(software("huggingface"), "Transformers");
  EXPECT_EQ(software("accelerate"), "Transformers");
  EXPECT_EQ(software("fsdp"), "PyTorch");
}

TEST_F(Resolve, NamesHoldNothingThatCannotBePrinted) {
  for (const std::string& name :
       {std::string(""), std::string("al\npha"), std::string("alpha\0.json", 11)})
    EXPECT_NE(refusal(name).find("not a valid file name"), std::string::npos);
}

TEST_F(Resolve, TheFirstFolderThatHasANameCounts) {
  folder_.write("mine/models/beta.json", R"({"is": "mine"})");
  folder_.write("mine/models/gamma.json", "{}");
  library_ = {.root = folder_.path("mine"), .further = {folder_.path("library")}};
  EXPECT_EQ(resolve_from_work("beta").root().member("is")->as_string(), "mine");
  EXPECT_EQ(resolve_from_work("alpha").root().member("is")->as_string(), "alpha");
  EXPECT_EQ(
      shipped_files(library_, &Library::model_file),
      (std::map<std::string, std::string>{{"alpha", folder_.path("library/models/alpha.json")},
                                          {"beta", folder_.path("mine/models/beta.json")},
                                          {"gamma", folder_.path("mine/models/gamma.json")}}));
  EXPECT_TRUE(shipped_files(library_, &Library::stack_file).empty());
}

}  // namespace
}  // namespace stepcast
