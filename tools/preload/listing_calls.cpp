// Intercepts the libc functions that list a folder. If the sandboxed command has changed the
// folder, they return its changed files first, and then the untouched files of the user's original
// folder.
#include <dirent.h>
#include <glob.h>

#include <atomic>
#include <cstdlib>

#include "tools/preload/calls.h"
#include "tools/preload/copies.h"
#include "tools/preload/wrapping.h"

namespace stepcast::preload {
namespace {

struct Listing {
  std::atomic<DIR*> owner;  ///< the DIR* returned to the caller; null if this Listing is unused
  /// `entries` reads the folder that stores the sandboxed command's changes. `original` reads the
  /// user's original folder, and may be null.
  DIR *entries, *original;
  Listing* next;
};

/// The head of the linked list of all Listings. Nodes are reused and never freed, so the list needs
/// no lock. A lock would be unsafe, since a forked child could inherit it while it is held.
constinit std::atomic<Listing*> g_listings = nullptr;

Listing* listing_of(const DIR* stream) {
  Listing* listing = g_listings;
  while (listing != nullptr && listing->owner != stream) listing = listing->next;
  return listing;
}

Listing* new_listing(DIR* stream) {
  for (Listing* listing = g_listings; listing != nullptr; listing = listing->next)
    if (DIR* none = nullptr; listing->owner.compare_exchange_strong(none, stream)) return listing;
  auto* const listing = static_cast<Listing*>(std::calloc(1, sizeof(Listing)));
  if (listing == nullptr) std::abort();
  listing->owner = stream;
  listing->next = g_listings;
  while (!g_listings.compare_exchange_weak(listing->next, listing)) continue;
  return listing;
}

/// If the sandboxed command has changed the folder that `stream` reads, sets up a Listing so that
/// reading `stream` yields both the changed and the original files. Returns `stream`.
DIR* begin_listing(DIR* stream) {
  if (stream == nullptr || !redirects()) return stream;
  const KeepErrno kept;
  Place place;
  if (!locate(dirfd(stream), ".", true, place) || place.entry != Place::Entry::kOwn) return stream;
  DIR* const entries = STEPCAST_NEXT(opendir)(entry_of(place.name).text());
  if (entries == nullptr) return stream;
  Listing* const listing = new_listing(stream);
  listing->entries = entries;
  listing->original = STEPCAST_NEXT(opendir)(place.original.text());
  return stream;
}

void end_listing(const DIR* stream) {
  Listing* const listing = stream == nullptr ? nullptr : listing_of(stream);
  if (listing == nullptr) return;
  STEPCAST_NEXT(closedir)(listing->entries);
  if (listing->original != nullptr) STEPCAST_NEXT(closedir)(listing->original);
  listing->owner = nullptr;
}

dirent* next_name(const Listing& listing) {
  const KeepErrno kept;
  const int entries = dirfd(listing.entries);
  Path target;
  while (dirent* const entry = STEPCAST_NEXT(readdir)(listing.entries)) {
    if (is_hidden(entry->d_name)) continue;
    if ((entry->d_type == DT_LNK || entry->d_type == DT_UNKNOWN) &&
        kernel::read_link(entry->d_name, target, entries)) {
      if (target == kDeleted) continue;
      if (starts_with(target.text(), kMoved)) entry->d_type = DT_UNKNOWN;
    }
    return entry;
  }
  if (listing.original == nullptr) return nullptr;
  while (dirent* const entry = STEPCAST_NEXT(readdir)(listing.original))
    if (struct stat facts{};
        !is_hidden(entry->d_name) && kernel::lstat(entry->d_name, facts, entries) != 0)
      return entry;
  return nullptr;
}

}  // namespace

STEPCAST_WRAP(DIR*, opendir, (const char* path)) {
  return begin_listing(reading(AT_FDCWD, path, true,
                               [](int, const char* real) { return STEPCAST_NEXT(opendir)(real); }));
}

STEPCAST_WRAP(DIR*, fdopendir, (int folder)) {
  return begin_listing(STEPCAST_NEXT(fdopendir)(folder));
}

STEPCAST_WRAP(dirent*, readdir, (DIR * stream)) {
  const Listing* const listing = listing_of(stream);
  return listing != nullptr ? next_name(*listing) : STEPCAST_NEXT(readdir)(stream);
}
STEPCAST_ALSO(readdir64, readdir);

STEPCAST_WRAP(int, readdir_r, (DIR * stream, dirent* into, dirent** result)) {
  const KeepErrno kept;
  errno = 0;
  const dirent* const entry = wrapped_readdir(stream);
  if (entry != nullptr)
    std::memcpy(into, entry, offsetof(dirent, d_name) + std::strlen(entry->d_name) + 1);
  *result = entry != nullptr ? into : nullptr;
  return errno;
}
STEPCAST_ALSO(readdir64_r, readdir_r);

STEPCAST_WRAP(void, rewinddir, (DIR * stream)) {
  end_listing(stream);
  STEPCAST_NEXT(rewinddir)(begin_listing(stream));
}

STEPCAST_WRAP(int, closedir, (DIR * stream)) {
  end_listing(stream);
  return STEPCAST_NEXT(closedir)(stream);
}

STEPCAST_WRAP(int, glob,
              (const char* pattern, int flags, int (*on_error)(const char*, int), glob_t* found)) {
  if (redirects() && (flags & GLOB_ALTDIRFUNC) == 0) {
    found->gl_opendir = [](const char* path) -> void* { return wrapped_opendir(path); };
    found->gl_readdir = [](void* stream) { return wrapped_readdir(static_cast<DIR*>(stream)); };
    found->gl_closedir = [](void* stream) { wrapped_closedir(static_cast<DIR*>(stream)); };
    found->gl_stat = stat;
    found->gl_lstat = lstat;
    flags |= GLOB_ALTDIRFUNC;
  }
  return STEPCAST_NEXT(glob)(pattern, flags, on_error, found);
}
STEPCAST_ALSO(glob64, glob);

}  // namespace stepcast::preload
