// A study that is killed loses no stored result, and gives the same results when it is resumed.
#include "sim/apps/choose/study/sqlite_store.h"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "sim/base/file_io.h"
#include "tests/study/small_study.h"

namespace stepcast {
namespace {

class SqliteStore : public ::testing::Test {
 protected:
  void SetUp() override {
    try {
      open_store(small_.folder.path("try.sqlite"));
    } catch (const Error& error) {
      if (error.kind() == ErrorKind::kUnsupported) GTEST_SKIP() << error.what();
      throw;
    }
  }
  SmallStudy small_;
};

/// A store that kills its process, as kill -9 does, just before or after it saves a result.
class Deadly : public AnswerStore {
 public:
  Deadly(AnswerStore& store, int lives, bool before)
      : store_(store), lives_(lives), before_(before) {}
  std::map<std::string, std::string> all() override { return store_.all(); }
  void keep(const std::string& key, const std::string& answer) override {
    const bool last = --lives_ == 0;
    if (last && before_) std::raise(SIGKILL);
    store_.keep(key, answer);
    if (last) std::raise(SIGKILL);
  }

 private:
  AnswerStore& store_;
  int lives_;
  bool before_;
};

/// Runs in a process of its own, and returns whether that was killed.
template <typename Act>
bool is_killed(Act act) {
  const pid_t child = ::fork();
  if (child == 0) {
    act();
    ::_exit(0);
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  return WIFSIGNALED(status);
}

TEST_F(SqliteStore, KilledWhereverItStandsAStudyEndsTheSame) {
  const std::string expected = json_of(searched(small_.study));
  const std::string file = small_.folder.path("answers.sqlite");
  std::size_t known = 0;
  for (int round = 0; round < 7; ++round) {
    const bool before = round % 3 == 0;
    EXPECT_TRUE(is_killed([&] {
                  const auto store = open_store(file);
                  Deadly deadly(*store, before ? 2 : 1, before);
                  searched(small_.study, quick_options(&deadly));
                }) ||
                known == 6);
    const std::size_t now = open_store(file)->all().size();
    EXPECT_EQ(now, std::min<std::size_t>(known + 1, 6)) << "an answer that was kept is lost";
    known = now;
  }
  const auto store = open_store(file);
  EXPECT_EQ(json_of(searched(small_.study, quick_options(store.get()))), expected);
}

// A limit on the size of files stands for a disk that is full: SQLite writes no further either way.
TEST_F(SqliteStore, LosesNoAnswerWhereTheDiskIsFull) {
  const std::string file = small_.folder.path("answers.sqlite");
  const pid_t child = ::fork();
  if (child == 0) {
    const rlimit limit{.rlim_cur = 20'480, .rlim_max = 20'480};
    ::setrlimit(RLIMIT_FSIZE, &limit);
    int kept = 0;
    try {
      const auto store = open_store(file);
      for (; kept < 250; ++kept)
        store->keep("question " + std::to_string(kept), std::string(300, 'x'));
    } catch (const Error& error) {
      if (std::string(error.what()).find("free disk space") == std::string::npos) kept = 0;
    }
    ::_exit(kept);
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  ASSERT_TRUE(WIFEXITED(status));
  const int kept = WEXITSTATUS(status);
  EXPECT_GT(kept, 10);
  EXPECT_LT(kept, 250);
  const auto store = open_store(file);
  EXPECT_EQ(store->all().size(), static_cast<std::size_t>(kept));
  store->keep("one more", "x");
  EXPECT_EQ(store->all().size(), static_cast<std::size_t>(kept) + 1);
}

TEST_F(SqliteStore, AQuestionWhoseWorkerIsKilledIsAskedAgain) {
  const std::string mark = small_.folder.path("killed");
  RowSearch options{.workers = 2};
  options.options_for = [&, parent = ::getpid()](const Scenario&) {
    if (::getpid() != parent && !std::filesystem::exists(mark)) {
      small_.folder.write("killed", "");
      std::raise(SIGKILL);
    }
    return quick_options().options_for({});
  };
  const JobSweep study = searched(small_.study, options);
  for (const SweepRow& row : study.rows) EXPECT_TRUE(row.answer) << row.failure;
  EXPECT_TRUE(std::filesystem::exists(mark));
}

TEST_F(SqliteStore, SaysWhatIsWrongWithTheFile) {
  const auto message = [](const std::string& path) -> std::string {
    try {
      open_store(path)->all();
    } catch (const Error& error) {
      return error.kind() == ErrorKind::kIo ? error.what() : "of another kind";
    }
    return "";
  };
  EXPECT_NE(message(small_.folder.path("no/answers.sqlite")).find("unable to open"),
            std::string::npos);
  const std::string text = small_.folder.write("text.sqlite", std::string(5000, 'x'));
  EXPECT_NE(message(text).find("file is not a database"), std::string::npos) << message(text);
}

TEST(StudyFile, VariesAnObjectOfFields) {
  const ScratchFolder folder;
  EXPECT_THROW(load_study(folder.write("a.json", R"({"scenario": "s", "vary": ["num_gpus=8"]})")),
               Error);
}

TEST(StoreOfShard, IsFoundAgain) {
  const ScratchFolder folder;
  const std::string whole = folder.path("answers.sqlite");
  EXPECT_EQ(store_of_shard(whole, {}), whole);
  EXPECT_EQ(store_of_shard(whole, {.index = 3, .count = 64}),
            folder.path("answers.3-of-64.sqlite"));
  folder.write("answers.3-of-64.sqlite", "");
  folder.write("answers.old.3-of-64.sqlite", "");
  folder.write("others.3-of-64.sqlite", "");
  EXPECT_EQ(stores_of_shards(whole),
            std::vector<std::string>{folder.path("answers.3-of-64.sqlite")});
}

// The file holds its schema as text. SQLite before 3.37 rejects a whole file with this keyword.
TEST_F(SqliteStore, ItsTableIsNotStrict) {
  const std::string bytes = read_file_bytes(small_.folder.path("try.sqlite"), 1 << 20);
  EXPECT_NE(bytes.find("CREATE TABLE answer"), std::string::npos);
  EXPECT_EQ(bytes.find("STRICT"), std::string::npos);
}

// Makes the schema of earlier releases by editing the file: " NOT NULL) " and ")  STRICT, " are
// equally long.
TEST_F(SqliteStore, AStrictStoreOfAnEarlierReleaseOpens) {
  const std::string file = small_.folder.path("old.sqlite");
  open_store(file)->keep("question", "answer");
  std::string bytes = read_file_bytes(file, 1 << 20);
  const std::size_t at = bytes.find(" NOT NULL) WITHOUT ROWID");
  ASSERT_NE(at, std::string::npos);
  write_text_file_atomically(file, bytes.replace(at, 11, ")  STRICT, "));
  open_store(file)->keep("second", "answer");
  EXPECT_EQ(open_store(file)->all().size(), 2u);
}

}  // namespace
}  // namespace stepcast
