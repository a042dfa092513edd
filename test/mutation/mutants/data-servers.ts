/** Mutants in the metadata feed and in the promotion of data servers. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const STORE = 'src/cluster/member/metadata/metadata-store.ts'
const DATA_SERVER = 'src/cluster/member/metadata/data-server.ts'
const ENTRIES = 'src/replication/replica/members/member-entries.ts'
const ENTRIES_TEST = 'src/replication/replica/members/member-entries.test.ts'
const scenario = 'data-servers'
const file = 'src/cluster/member/metadata/data-servers.long.test.ts'

export const DATA_SERVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'older-metadata-applied',
    bug: 'a data server applies an update that a newer one has overtaken',
    edits: [{ file: STORE, text: 'if (update.index <= index) return done(ok())', replacement: '' }],
    test: {
      file: 'src/cluster/member/metadata/metadata-store.test.ts',
      name: 'an update that a newer one has overtaken is ignored',
    },
  },
  {
    name: 'metadata-before-the-disk',
    bug: 'a data server uses metadata before it is durable',
    edits: [{ file: STORE, text: '    waiting = []\n', replacement: '    waiting = []\n    adopt()\n' }],
    scenario,
    check: 'metadata',
    seeds: 2,
  },
  {
    name: 'delta-without-deletions',
    bug: 'a delta lacks the records that were deleted',
    edits: [
      {
        file: 'src/replication/replica/metadata-journal.ts',
        text: '        note(key)\n        writer.remove(key)',
        replacement: '        writer.remove(key)',
      },
    ],
    scenario,
    check: 'metadata',
    seeds: 2,
  },
  {
    name: 'feed-confirms-without-leader',
    bug: 'a data server takes its metadata for current without a barrier, and so creates and deletes replicas by it',
    edits: [
      {
        file: 'src/cluster/member/metadata/feed.ts',
        text: '  if (reads.length === 0) return ended()\n',
        replacement: '  complete(feed, reads, ok())\n  if (reads.length >= 0) return ended()\n',
      },
    ],
    scenario,
    check: 'catalogue',
    seeds: 4,
  },
  {
    name: 'empty-home-replica-takes-over',
    bug: 'a promoted server takes its metadata from a replica that has not caught up',
    edits: [{ file: DATA_SERVER, text: 'replica.status().appliedIndex < store.index', replacement: 'store.index < 0' }],
    test: { file, name: 'the vote of a server that stays away moves, and that server is the first choice next time' },
  },
  {
    name: 'serves-without-metadata',
    bug: 'a data server starts to serve before it knows the users',
    edits: [
      {
        file: DATA_SERVER,
        text: 'if (state.store.view !== undefined) return',
        replacement: 'if (warnAtMs > 0) return',
      },
    ],
    test: { file, name: 'a data server without metadata serves no client until a home server has fed it' },
  },
  {
    name: 'removal-not-judged-when-applied',
    bug: 'a data server is removed although an entry before its removal gave it a replica',
    edits: [{ file: ENTRIES, text: 'spacesOn(catalogue.spaces, id).length > 0', replacement: 'id < 0n' }],
    test: {
      file: ENTRIES_TEST,
      name: 'a removal fails if the server is open, has a replica or has become a home server',
    },
  },
  {
    name: 'objects-ignore-closing',
    bug: 'a blob replica that was planned from old metadata is placed on a server that was found empty',
    edits: [
      {
        file: 'src/objects/placement-groups/replica-set-changes.ts',
        text: 'fence === undefined ?',
        replacement: 'fence !== -1 ?',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/closing.test.ts',
      name: 'a replica that was planned before a server was found empty is not placed',
    },
  },
  {
    name: 'note-of-earlier-closing-counts',
    bug: 'a server that was reopened still counts as empty of blobs',
    edits: [{ file: 'src/replication/replica/members/members.ts', text: ', isEmptied: false', replacement: '' }],
    test: {
      file: ENTRIES_TEST,
      name: 'with objects, a removal needs the note that this closing has left the server empty',
    },
  },
  {
    name: 'level-not-announced',
    bug: 'a server does not announce a new feature level on its links',
    edits: [
      {
        file: 'src/cluster/member/members/level-announcements.ts',
        text: 'if (!announceToAll()) resendUntilSent()',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/member/members/level-announcements.test.ts',
      name: 'a partner with old metadata closes its link to an older server before it can relay a newer entry',
    },
  },
  {
    name: 'removed-server-promoted',
    bug: 'the leader changes the configuration before it has applied the earlier changes of data servers',
    edits: [
      {
        file: 'src/replication/replica/members/member-changes.ts',
        text: 'applier.appliedIndex >= lastEntryIndex',
        replacement: 'lastEntryIndex >= 0',
      },
    ],
    test: {
      file: 'src/replication/replica/members/data-servers-model.long.test.ts',
      name: 'joins do not wait for each other, and cannot starve a change of the configuration',
    },
  },
  {
    name: 'added-voter-demoted',
    bug: 'the leader takes the vote of a member that an operator added after setting the number of voters',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: 'else if (exceedsWanted)',
        replacement: 'else if (exceedsWanted && !exceedsWanted)',
      },
    ],
    test: { file, name: 'the number of voters follows the operator, and never falls by itself' },
  },
  {
    name: 'late-publish-applied',
    bug: 'what an earlier incarnation published replaces newer addresses',
    edits: [{ file: ENTRIES, text: '< (record.incarnation ?? 0n)', replacement: '< 0n' }],
    test: { file: ENTRIES_TEST, name: 'an earlier incarnation and another instance cannot change a record' },
  },
  {
    name: 'former-partner-kept',
    bug: 'a data server keeps its link to a former partner',
    edits: [
      {
        file: 'src/cluster/member/members/sparse-links.ts',
        text: 'expire(needed, LINGER_MS)',
        replacement: 'false',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sparse-links.long.test.ts',
      name: 'links follow a replica that moves, and leave no events',
    },
  },
  {
    name: 'standby-not-awaited',
    bug: 'the leader enlists more data servers while it connects to the first',
    edits: [
      {
        file: 'src/cluster/spaces/home-group-healer.ts',
        text: 'const CONNECT_TIMEOUTS = 5',
        replacement: 'const CONNECT_TIMEOUTS = 0',
      },
    ],
    test: {
      file: 'src/cluster/spaces/absence.long.test.ts',
      name: 'a lost voter turns one data server into a home server, and no isolated one',
    },
  },
  {
    name: 'unstarted-member-keeps-its-seat',
    bug: 'the leader refuses a data server the vote for which a member was announced that never starts',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: 'countVoting(known, { config, isAbandoned })',
        replacement: 'countVoting(known, health)',
      },
    ],
    test: {
      file: 'src/cluster/member/metadata/data-servers.long.test.ts',
      name: 'two voters do not wait for a third that has never started',
    },
  },
  {
    name: 'unstarted-replacement-blocks-healing',
    bug: 'a lost voter is never healed if its announced replacement does not start',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: '(other.replaces !== replaces || isAbandoned(memberId))',
        replacement: 'other.replaces !== replaces',
      },
    ],
    test: {
      file: 'src/cluster/member/metadata/data-servers.long.test.ts',
      name: 'a lost voter is healed although its announced replacement never starts',
    },
  },
  {
    name: 'two-voters-await-an-unstarted-member',
    bug: 'a member that was announced and never started leaves the cluster without a failure margin for a minute',
    edits: [
      {
        file: 'src/cluster/spaces/home-group-healer.ts',
        text: 'patienceMs(instance !== undefined)',
        replacement: 'patienceMs(true)',
      },
    ],
    test: {
      file: 'src/cluster/member/metadata/data-servers.long.test.ts',
      name: 'two voters do not wait for a third that has never started',
    },
  },
]
