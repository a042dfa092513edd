/** Mutants of the safe defaults of backups, restores, archives, founding and revocation. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const REVOCATION = {
  file: 'test/integration/tls.long.test.ts',
  name: 'a revocation closes open connections, at the side that listens and at the side that dials',
}

const DEFAULTS = 'src/cli/backup/defaults.long.test.ts'
const PLAIN_RESTORE = {
  file: DEFAULTS,
  name: 'a plain restore pauses the queues and repeats no fencing token, on every path and each time',
}
const RESERVATION = 'src/lab/scenarios/archive/reservation.long.test.ts'
const TOKENS = {
  scenario: 'mixed',
  mix: { workloads: ['counter'], operators: ['restore'] },
  check: 'tokens-after-restore',
  seeds: 40,
} as const

export const RECOVERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'revoked-client-stays-connected',
    bug: 'a server checks a certificate only when its connection opens',
    edits: [
      {
        file: 'src/platform/world/node/listener.ts',
        text: 'credentials.closeWhenRevoked?.(socket, current().revocations)',
        replacement: 'void socket',
      },
    ],
    test: REVOCATION,
  },
  {
    name: 'revoked-server-stays-connected',
    bug: 'the side that dials keeps its connection to a revoked server',
    edits: [
      {
        file: 'src/platform/world/node/network.ts',
        text: '.closeWhenRevoked?.(connecting, revocations)',
        replacement: '',
      },
    ],
    test: REVOCATION,
  },
  {
    name: 'plain-backup-replaces-nothing',
    bug: 'a backup adds snapshots beside the old files that a script copies',
    edits: [
      {
        file: 'src/cli/backup/backup.ts',
        text: 'if (isDirectory(location) && readManifest(location) === undefined) return',
        replacement: 'if (isDirectory(location) || readManifest(location) !== undefined) return',
      },
    ],
    test: { file: DEFAULTS, name: 'a plain backup has every space, object, user and access key' },
  },
  {
    name: 'restore-runs-queues',
    bug: 'a restore pauses the queues only if it is asked to',
    edits: [
      {
        file: 'src/cli/backup/restore-source.ts',
        text: "!parsed.flag('no-pause-queues') &&",
        replacement: "parsed.flag('pause-queues') &&",
      },
    ],
    test: PLAIN_RESTORE,
  },
  {
    name: 'second-restore-repeats-tokens',
    bug: 'two restores of one backup skip to the same revision',
    edits: [
      {
        file: 'src/ops/restore/revision-skip.ts',
        text: 'clockRevision(nowMs) - revision',
        replacement: 'clockRevision(nowMs) * 0 - revision',
      },
    ],
    test: PLAIN_RESTORE,
  },
  {
    name: 'restore-repeats-tokens',
    bug: 'a restore with revisions continues at the backup’s revision',
    edits: [
      { file: 'src/ops/restore/space.ts', text: 'bumpRevision: skipOf(restore),', replacement: 'bumpRevision: 0,' },
    ],
    ...TOKENS,
  },
  {
    name: 'restore-by-value-repeats-tokens',
    bug: 'the servers acknowledge a skip, and do not apply it',
    edits: [
      {
        file: 'src/replication/replica/spaces/restoring.ts',
        text: 'state.store.skipTo(revision, writer)',
        replacement: 'state.store.skipTo(0, writer)',
      },
    ],
    ...TOKENS,
  },
  {
    name: 'majority-founds-cluster',
    bug: 'empty servers found a cluster once the old one has not answered',
    edits: [
      {
        file: 'src/cluster/member/members/discovery.ts',
        text: 'foundsByMajority === true',
        replacement: 'foundsByMajority !== true',
      },
    ],
    test: {
      file: 'test/integration/two-clusters.long.test.ts',
      name: 'a majority of a longer list waits for the old server, and then stops',
    },
  },
  {
    name: 'rejected-founders-vote',
    bug: 'empty founders count a survivor that rejects them as met',
    edits: [
      {
        file: 'src/cluster/member/members/discovery.ts',
        text: 'foundersOf(member).filter(({ id }) => !this.#connected.has(id))',
        replacement: 'missingFounders(member)',
      },
    ],
    test: {
      file: 'src/cluster/member/members/lost-disk.test.ts',
      name: 'a majority on empty disks elects no leader beside the survivor',
    },
  },
  {
    name: 'archive-closed-before-contested',
    bug: 'a writer closes its archive before the refusal of a copy is recorded',
    edits: [
      {
        file: 'src/ops/archive/writer.ts',
        text: 'await this.#reservation.saved',
        replacement: 'void this.#reservation.saved',
      },
    ],
    test: {
      file: RESERVATION,
      name: 'a refused copy does not win when production restarts, until the target is released',
    },
  },
  {
    name: 'contested-archive-is-taken',
    bug: 'a refused copy takes the archive when production restarts',
    edits: [
      {
        file: 'src/ops/archive/reservation.ts',
        text: 'if (wasRefused)',
        replacement: 'if (wasRefused && own !== UNNAMED)',
      },
    ],
    test: {
      file: RESERVATION,
      name: 'a refused copy does not win when production restarts, until the target is released',
    },
  },
  {
    name: 'handover-to-any-deployment',
    bug: 'a writer hands over to staging',
    edits: [
      { file: 'src/ops/archive/reservation.ts', text: 'own === reserved.name', replacement: 'own !== reserved.name' },
    ],
    test: { file: RESERVATION, name: 'a writer hands over only within its deployment, whether it runs or not' },
  },
  {
    name: 'script-runs-without-backup',
    bug: 'a server without backup opens an archived directory',
    edits: [
      {
        file: 'src/ops/archive/without-backup.ts',
        text: 'backup !== false',
        replacement: 'backup !== false && backup !== undefined',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/start.long.test.ts',
      name: 'a directory with data serves while its target is down, and warns when it runs without backup',
    },
  },
  {
    name: 'child-inherits-database',
    bug: 'the descriptor of the data file lacks close-on-exec',
    edits: [
      { file: 'src/platform/world/node/close-on-exec.ts', text: 'ino === file.ino', replacement: 'ino !== file.ino' },
    ],
    test: {
      file: 'src/storage/engine/lmdb-files.test.ts',
      name: 'a child process inherits no descriptor of the data file, also after a defragmentation',
    },
  },
  {
    name: 'meta-page-stays-in-cache',
    bug: 'on macOS a commit completes while its meta page is in the drive’s cache',
    edits: [
      {
        file: 'src/storage/engine/lmdb-commits.ts',
        text: 'needsFullSync === true',
        replacement: 'needsFullSync === false',
      },
    ],
    test: {
      file: 'src/storage/engine/lmdb-commits.test.ts',
      name: 'outside Linux, a commit completes only after a full sync of its meta page',
    },
  },
  {
    name: 'backup-omits-permissions',
    bug: 'the backup of a strong space lacks the permissions of its users',
    edits: [
      {
        file: 'src/cluster/member/requests/backup-requests.ts',
        text: '[PROTECTED_SPACE, ...users]',
        replacement: '[PROTECTED_SPACE]',
      },
    ],
    test: { file: DEFAULTS, name: 'every kind of space comes back with its permissions, and never open' },
  },
  {
    name: 'restored-space-is-open',
    bug: 'a protected space is restored into a cluster without users',
    edits: [
      { file: 'src/ops/restore/destination.ts', text: '!wanted.allowsPublic', replacement: 'wanted.allowsPublic' },
    ],
    test: { file: DEFAULTS, name: 'every kind of space comes back with its permissions, and never open' },
  },
]
