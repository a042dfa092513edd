/** Mutants of an embedded server's life cycle, and of the waits of its application. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LIFE_CYCLE = 'test/integration/embedded-life-cycle.long.test.ts'

export const EMBEDDED_MUTANTS: readonly Mutant[] = [
  {
    name: 'server-thread-has-no-console',
    bug: 'a server in a worker thread does not get the console’s files',
    edits: [
      {
        file: 'src/server/embedded/node/server-thread.ts',
        text: 'readPageFiles(import.meta.url)',
        replacement: 'undefined',
      },
    ],
    test: {
      file: 'test/integration/embedded-console.long.test.ts',
      name: 'an application serves the console from its server’s thread',
    },
  },
  {
    name: 'founding-is-forgotten',
    bug: 'a new cluster whose servers restart early stays at feature level 0',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: 'identity.foundedLevel !== undefined &&',
        replacement: 'identity.foundedLevel === 0 &&',
      },
    ],
    test: {
      file: 'src/cluster/member/members/identity.test.ts',
      name: 'a founder remembers across a restart at which level its cluster began',
    },
  },
  {
    name: 'empty-majority-serves',
    bug: 'empty founders form a new cluster beside a joined member that has the old data',
    edits: [
      {
        file: 'src/cluster/member/members/lost-disk.ts',
        text: 'const PROBATION_MS = 30_000',
        replacement: 'const PROBATION_MS = 0',
      },
    ],
    test: { file: LIFE_CYCLE, name: 'empty founders start no cluster beside the members that joined' },
  },
  {
    name: 'stops-count-on-each-other',
    bug: 'two servers that stop at once each count on the other for the quorum',
    edits: [
      {
        file: 'src/server/embedded/keep-quorum.ts',
        text: 'condition.peers.length > 0',
        replacement: 'condition.peers.length < 0',
      },
    ],
    test: { file: LIFE_CYCLE, name: 'servers that keep the quorum stop one at a time, and others warn' },
  },
  {
    name: 'replacement-gives-up-only-replica',
    bug: 'a server whose volume failed to mount replaces the holder of a space’s only replica',
    edits: [
      {
        file: 'src/server/embedded/replace-lost-disk.ts',
        text: 'stranded.length > 0 && !isAnnounced',
        replacement: 'stranded.length < 0 && !isAnnounced',
      },
    ],
    test: { file: LIFE_CYCLE, name: 'a replacement takes neither a running member’s place nor an only replica' },
  },
  {
    name: 'promotion-trusts-its-read',
    bug: 'op.promote misses a job that is pushed between its read and the commit',
    edits: [
      {
        file: 'src/client/keys/transaction.ts',
        text: 'if (guards.length === 0)',
        replacement: 'if (guards.length >= 0)',
      },
    ],
    test: {
      file: 'src/client/queue/producer/races.long.test.ts',
      name: 'op.promote finds a job that is pushed before its transaction commits',
    },
  },
]
