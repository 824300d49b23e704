// Tests the progress display of long commands in a terminal.
#include "tools/cli/common/progress.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <cstdlib>

namespace stepcast::cli {
namespace {

/// Standard error is a terminal while the test runs.
class AtATerminal : public ::testing::Test {
 protected:
  void SetUp() override {
    if (screen_ < 0) GTEST_SKIP() << "this machine has no pseudo-terminals";
    ASSERT_EQ(::grantpt(screen_), 0);
    ASSERT_EQ(::unlockpt(screen_), 0);
    const int terminal = ::open(::ptsname(screen_), O_WRONLY | O_NOCTTY);
    ASSERT_GE(terminal, 0);
    ::dup2(terminal, STDERR_FILENO);
    ::close(terminal);
  }
  void TearDown() override {
    ::dup2(standard_error_, STDERR_FILENO);
    ::close(standard_error_);
    ::close(screen_);
  }

  /// Reads until `text` has been shown, and gives up after a minute of silence.
  bool comes(const std::string& text) {
    while (shown_.find(text) == std::string::npos)
      if (!read_within(60'000)) return false;
    return true;
  }

  bool read_within(int milliseconds) {
    pollfd screen{.fd = screen_, .events = POLLIN, .revents = 0};
    if (::poll(&screen, 1, milliseconds) != 1) return false;
    std::array<char, 256> piece{};
    const ssize_t size = ::read(screen_, piece.data(), piece.size());
    if (size > 0) shown_.append(piece.data(), static_cast<std::size_t>(size));
    return size > 0;
  }

  std::string shown_;

 private:
  int screen_ = ::posix_openpt(O_RDWR | O_NOCTTY);
  int standard_error_ = ::dup(STDERR_FILENO);
};

TEST_F(AtATerminal, AnActivityTellsEachOfItsPartsAndClearsItsLine) {
  {
    Activity activity("lowering");
    EXPECT_TRUE(comes("\rlowering, ")) << shown_;
    activity.now("simulating");
    EXPECT_TRUE(comes("\rsimulating, ")) << shown_;
  }
  EXPECT_TRUE(comes("\r\033[K")) << shown_;
}

TEST_F(AtATerminal, ABarIsFilledByTheShareThatIsDone) {
  Progress progress("rows");
  for (int tries = 0; tries < 600 && !read_within(100); ++tries) progress.update(1, 4);
  EXPECT_TRUE(comes("\r[" + std::string(10, '#') + std::string(30, ' ') + "] 1 of 4 rows, "))
      << shown_;
}

TEST_F(AtATerminal, AnActivityThatAdvancesEstimatesTheTimeLeft) {
  Activity activity("simulating");
  for (int i = 0; i < 600 && shown_.find(" s left") == std::string::npos; ++i) {
    activity.advance(i / 1000.0);
    read_within(100);
  }
  EXPECT_NE(shown_.find(" s, about "), std::string::npos) << shown_;
}

}  // namespace
}  // namespace stepcast::cli
