/** Mutants of how an archive is pruned, repaired and passed to its next writer. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const DAMAGE = 'src/lab/scenarios/archive/damage.long.test.ts'
const RETENTION = 'src/lab/scenarios/archive/retention.long.test.ts'
const SUCCESSION = 'src/lab/scenarios/archive/succession.long.test.ts'

export const ARCHIVE_UPKEEP_MUTANTS: readonly Mutant[] = [
  {
    name: 'archive-confirms-without-mark',
    bug: 'archived() resolves although the target was emptied or unmounted',
    edits: [
      {
        file: 'src/ops/archive/writer.ts',
        text: 'await holds(() => hasPassed() || upkeep.losses > losses)',
        replacement: '',
      },
    ],
    test: { file: DAMAGE, name: 'archived() waits for the repair of a target that was emptied' },
  },
  {
    name: 'archive-rollback-needs-every-log',
    bug: 'a rolled-back directory is refused only if all its logs are behind the archive',
    edits: [
      {
        file: 'src/ops/archive/connect.ts',
        text: 'if (logs.some((log) =>',
        replacement: 'if (logs.length > 0 && logs.every((log) =>',
      },
    ],
    test: { file: SUCCESSION, name: 'a directory is refused if only one of its spaces is behind the archive' },
  },
  {
    name: 'archive-prunes-chunks-of-oldest-image',
    bug: 'a prune deletes a chunk that the store has deleted, although the oldest image needs it',
    edits: [
      { file: 'src/ops/archive/prune.ts', text: 'inventory.get(chunk.path) !== chunk.label && ', replacement: '' },
    ],
    test: {
      file: RETENTION,
      name: 'a deleted object stays restorable for the retention, when the image before its upload is pruned',
    },
  },
  {
    name: 'archive-prunes-removed-member-at-once',
    bug: "a removed member's archive is deleted before its retention has passed",
    edits: [
      {
        file: 'src/ops/archive/prune.ts',
        text: 'head.state.atMs <= sinceMs) await',
        replacement: 'head.state.atMs >= 0) await',
      },
    ],
    test: { file: RETENTION, name: 'the archive of a removed member stays for one retention' },
  },
  {
    name: 'archive-takeover-ignores-leaving',
    bug: 'a new server claims the archive after seven seconds, although the old one is still handing over',
    edits: [
      {
        file: 'src/ops/archive/succession.ts',
        text: 'return { ...state, silentSinceMs: nowMs }',
        replacement: 'return state',
      },
    ],
    test: { file: SUCCESSION, name: 'a handover waits for an upload that takes longer than a silent writer gets' },
  },
  {
    name: 'archive-forgets-highest-revision',
    bug: 'a record has the current revision, and forgets that of a deleted space',
    edits: [
      {
        file: 'src/ops/archive/record-sender.ts',
        text: 'Math.max(state.revision, revision())',
        replacement: 'revision()',
      },
    ],
    test: { file: SUCCESSION, name: 'a restore leaves out a deleted space, but skips its revisions' },
  },
  {
    name: 'archive-image-clears-later-erasure',
    bug: 'an image that began before an erasure counts as the image after it',
    edits: [
      {
        file: 'src/ops/archive/needs.ts',
        text: 'if (erasures === this.#erasures) this',
        replacement: 'if (erasures <= this.#erasures) this',
      },
    ],
    test: { file: RETENTION, name: 'a value that is erased during the upload of an image leaves with one retention' },
  },
  {
    name: 'archive-restore-keeps-removed-group',
    bug: 'a restore leaves the data and log of a deleted space in the directory',
    edits: [
      { file: 'src/ops/archive/replay.ts', text: 'await builder.removeGroup(group)', replacement: 'void builder' },
    ],
    test: { file: SUCCESSION, name: 'a restore leaves out a deleted space, but skips its revisions' },
  },
  {
    name: 'archive-claims-with-other-token',
    bug: 'a server with another cluster token takes the archive before its start fails',
    edits: [
      {
        file: 'src/ops/archive/empty-directory.ts',
        text: 'token !== undefined && token !==',
        replacement: 'token === undefined && token !==',
      },
    ],
    test: { file: SUCCESSION, name: 'a server with another cluster token leaves the writer running' },
  },
  {
    name: 'archive-handed-over-serves-offline',
    bug: 'a directory that has handed over serves again without having reached the target',
    edits: [
      {
        file: 'src/ops/archive/server-backup.ts',
        text: "if (writer.ackMode !== 'open' && source.isAlone()) {",
        replacement: 'if (false) {',
      },
      {
        file: 'src/ops/archive/server-backup.ts',
        text: 'if (awaitsTarget !== undefined) return',
        replacement: "if (awaitsTarget === 'new') return",
      },
      { file: 'src/ops/archive/server-backup.ts', text: 'mayStandBy ? await', replacement: 'false ? await' },
    ],
    test: { file: SUCCESSION, name: 'a directory that has handed over does not serve while the target is down' },
  },
  {
    name: 'archive-trusts-expired-chunks',
    bug: 'a restarted writer does not send the chunks again that the target has lost',
    edits: [{ file: 'src/ops/archive/connect.ts', text: 'if (!mayLackChunks) for', replacement: 'for' }],
    test: {
      file: DAMAGE,
      name: 'a restart sends again the oldest files, which a lifecycle rule has expired meanwhile',
    },
  },
]
