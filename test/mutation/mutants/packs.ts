/** Mutants of packs: one for each invariant of the packer, the sweep and their backups. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const WRITE_PACK = 'src/objects/s3/packs/write-pack.ts'
const SWEEP = 'src/objects/s3/packs/sweep.ts'
const PACKS_TEST = 'src/objects/s3/packs/packs.test.ts'
const BACKUP_TEST = 'src/ops/backup/packs.long.test.ts'

export const PACK_MUTANTS: readonly Mutant[] = [
  {
    name: 'packs-pointer-before-commit',
    bug: 'pointers are written although the commit of their pack has failed',
    edits: [
      {
        file: WRITE_PACK,
        text: 'done(committed.ok ? ok(openPack(committed.value, contents)) : committed)',
        replacement:
          'done(ok({ ...openPack(written, contents), ...(committed.ok ? {} : { isOpen: unchanged(packKey(written), 0) }) }))',
      },
    ],
    test: { file: PACKS_TEST, name: 'no pointer is written unless its pack is committed' },
  },
  {
    name: 'packs-swap-ignores-revision',
    bug: 'a pointer replaces content that was overwritten while it was packed',
    edits: [
      {
        file: WRITE_PACK,
        text: 'ifOp(unchanged(fromLatin1(key), revision), [putOp(fromLatin1(key), pointers[at] as Uint8Array)])',
        replacement: 'putOp(fromLatin1(key), pointers[at] as Uint8Array)',
      },
    ],
    test: { file: PACKS_TEST, name: 'a pointer replaces only the content that was packed' },
  },
  {
    name: 'packs-pointer-to-sealed-pack',
    bug: 'a deposed leader adds pointers to a pack that a sweep has sealed and freed',
    edits: [{ file: WRITE_PACK, text: 'compare: [isOpen], success', replacement: 'compare: [], success' }],
    test: { file: PACKS_TEST, name: 'a deposed leader adds no pointer to a pack that a sweep has sealed' },
  },
  {
    name: 'packs-not-sealed',
    bug: 'a sweep scans for pointers without sealing the packs first',
    edits: [
      {
        file: SWEEP,
        text: 'ifOp(isFirstVersion(key), [putOp(key, value)])',
        replacement: 'ifOp(isFirstVersion(key), [])',
      },
    ],
    test: { file: PACKS_TEST, name: 'a deposed leader adds no pointer to a pack that a sweep has sealed' },
  },
  {
    name: 'packs-first-page-marked',
    bug: 'a sweep frees packs after the first page of its scan',
    edits: [{ file: SWEEP, text: "if (next !== undefined) return { type: 'marking', cursor: next }", replacement: '' }],
    test: {
      file: PACKS_TEST,
      name: 'a pack stays for one pointer on the last page of the scan, and is then freed as garbage',
    },
  },
  {
    name: 'packs-versions-not-marked',
    bug: 'a sweep overlooks the pointers of versioned objects',
    edits: [
      {
        file: SWEEP,
        text: "if (next !== undefined) return { type: 'marking'",
        replacement: "if (next?.startsWith(SCAN_START)) return { type: 'marking'",
      },
    ],
    test: {
      file: PACKS_TEST,
      name: 'in random races every version keeps its content, and two sweeps leave no dead byte',
    },
  },
  {
    name: 'packs-freed-without-garbage-entry',
    bug: 'a sweep drops a pack without a garbage entry, so that it stays on disk for ever',
    edits: [
      {
        file: SWEEP,
        text: '[deleteOp(packKey(pack)), ...freeBlobsOps([pack])]',
        replacement: '[deleteOp(packKey(pack))]',
      },
    ],
    test: {
      file: PACKS_TEST,
      name: 'a pack stays for one pointer on the last page of the scan, and is then freed as garbage',
    },
  },
  {
    name: 'packs-old-dead-bytes-kept',
    bug: 'deleted content stays for ever in a pack that is mostly alive',
    edits: [{ file: SWEEP, text: '(isOld(pack) ? 1 : sparseFraction)', replacement: 'sparseFraction' }],
    test: {
      file: PACKS_TEST,
      name: 'a pack is rewritten if less than half is alive, or if it is old and has dead bytes',
    },
  },
  {
    name: 'packs-lookalike-moved',
    bug: 'a sweep replaces an object of 30 bytes that looks like a pointer',
    edits: [
      {
        file: 'src/objects/s3/packs/sweep-task.ts',
        text: "kinds.value[at] === 'pointer'",
        replacement: "kinds.value[at] !== 'changed'",
      },
    ],
    test: { file: PACKS_TEST, name: 'an object whose content looks like a pointer is never moved' },
  },
  {
    name: 'packs-pointer-copied',
    bug: 'a copy of a packed object gets its pointer',
    edits: [
      {
        file: 'src/objects/s3/copy-object.ts',
        text: 'content: { bytes: read.value }',
        replacement: 'content: { bytes: source.value.bytes }',
      },
    ],
    test: {
      file: PACKS_TEST,
      name: 'a copy of a packed object has its own bytes, and a conditional write replaces the pointer',
    },
  },
  {
    name: 'packs-restored-into-sealed-pack',
    bug: 'a restore adds pointers to a pack that a sweep has sealed',
    edits: [
      {
        file: 'src/objects/s3/backup-restore/restore-batch.ts',
        text: 'pointing, [pack.value.isOpen], done',
        replacement: 'pointing, [], done',
      },
    ],
    test: {
      file: 'src/objects/s3/backup-restore/restore-batch.test.ts',
      name: 'a transaction is declined after a concurrent write, a change of the bucket, or the sealing of its pack',
    },
  },
  {
    name: 'packs-damaged-not-rewritten',
    bug: 'the intact objects of a damaged pack stay in it, where repair cannot copy them',
    edits: [{ file: SWEEP, text: '[...damaged, ...fitting]', replacement: '[...damaged.slice(0, 0), ...fitting]' }],
    test: {
      file: PACKS_TEST,
      name: 'a new loss marker starts one sweep, which empties the damaged pack, on whatever page the marker is',
    },
  },
  {
    name: 'packs-damaged-not-saved',
    bug: 'one bad block drops its whole pack from a backup',
    edits: [{ file: 'src/ops/backup/saved-objects.ts', text: 'isPack: lists === PACKS', replacement: 'isPack: false' }],
    test: { file: BACKUP_TEST, name: 'a backup saves the intact blocks of a damaged pack' },
  },
  {
    name: 'packs-salvaged-as-intact',
    bug: 'a pack that was saved in part passes for intact in the next backup',
    edits: [{ file: 'src/ops/backup/inventory.ts', text: 'await target.put(DAMAGED + name, EMPTY)', replacement: '' }],
    test: {
      file: BACKUP_TEST,
      name: 'each backup reports a damaged pack that it could save only in part, until the pack is intact again',
    },
  },
  {
    name: 'packs-on-one-disk',
    bug: 'a pack is written to one replica only, and replaces content that three servers had',
    edits: [
      {
        file: 'src/objects/placement-groups/blobs.ts',
        text: 'upload.open(taken.blob, targets, durabilityCheck(context, taken.blob, targets), pieceBytes)',
        replacement:
          'context.waitsForAll === true ? upload.open(taken.blob, targets.slice(0, 1), (ids) => ids.length > 0, pieceBytes) : upload.open(taken.blob, targets, durabilityCheck(context, taken.blob, targets), pieceBytes)',
      },
    ],
    scenario: 'objects',
    check: 'durability',
    seeds: 6,
  },
  {
    name: 'packs-log-not-held-for-snapshot',
    bug: 'the log is compacted under a long snapshot, so that its follower needs another',
    edits: [{ file: 'src/replication/replica/facade.ts', text: 'mostSentBytes(snapshotSender))', replacement: '0)' }],
    test: {
      file: 'src/cluster/member/groups/snapshots.long.test.ts',
      name: 'one snapshot is enough, although more than the log’s limit is written while it runs',
    },
  },
  {
    name: 'packs-not-saved',
    bug: 'a backup has the pointers, but not their packs',
    edits: [
      {
        file: 'src/ops/backup/saved-objects.ts',
        text: '[PACKS, BLOB_LISTS, VERSION_BLOB_LISTS]',
        replacement: '[BLOB_LISTS, VERSION_BLOB_LISTS]',
      },
    ],
    test: { file: BACKUP_TEST, name: 'packs are saved once, kept by a prune, and each read once by a restore' },
  },
  {
    name: 'packs-in-old-manifest-format',
    bug: 'a snapshot with packs has a format that an older prune accepts',
    edits: [{ file: 'src/ops/backup/manifest.ts', text: '? PACKED_FORMAT : FORMAT', replacement: '? FORMAT : FORMAT' }],
    test: { file: BACKUP_TEST, name: 'packs are saved once, kept by a prune, and each read once by a restore' },
  },
  {
    name: 'packs-sealed-by-last-of-page',
    bug: 'a sweep leaves open packs unsealed if the last pack of their page is sealed',
    edits: [{ file: SWEEP, text: 'result.page.some(isOpen)', replacement: 'result.page.slice(-1).some(isOpen)' }],
    test: {
      file: 'src/objects/s3/packs/sweep.test.ts',
      name: 'a sweep seals the open packs wherever they sort, and frees exactly those without pointers',
    },
  },
]
