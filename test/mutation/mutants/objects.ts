/** Object storage mutants: preconditions checked too early, duplicate or late writes, and stale or foreign reads. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const found = (check: string, seeds: number): { scenario: string; check: string; seeds: number } => ({
  scenario: 'objects',
  check,
  seeds,
})

export const OBJECT_MUTANTS: readonly Mutant[] = [
  {
    name: 'files-condition-judged-before',
    bug: 'a write’s precondition is evaluated before the transaction, not in it',
    edits: [
      {
        file: 'src/objects/s3/write-unversioned.ts',
        text: '[unchanged(headKey(req.bucket, req.key), seen.modRevision)]',
        replacement: '[unchanged(headKey(req.bucket, req.key), seen.modRevision)].slice(1)',
      },
    ],
    ...found('lock', 10),
  },
  {
    name: 'files-winner-locked-out',
    bug: 'a client that retries a successful create after a lost response is refused because the object exists',
    edits: [
      {
        file: 'src/objects/s3/write-unversioned.ts',
        text: "invocation !== '' && head?.invocation === invocation",
        replacement: "invocation === '' && head?.invocation === invocation",
      },
    ],
    test: {
      file: 'test/compatibility/s3/s3.test.ts',
      name: 'exactly one of a hundred If-None-Match puts succeeds, and so does its retry',
    },
  },
  {
    name: 'files-late-write-counts',
    bug: 'a write that was delayed between servers overwrites its client’s later write',
    edits: [
      {
        file: 'src/objects/s3/write-unversioned.ts',
        text: 'tries > 1 ? heads.map(',
        replacement: 'tries > MAX_ATTEMPTS ? heads.map(',
      },
    ],
    test: {
      file: 'src/objects/s3/write-unversioned.test.ts',
      name: 'an unconditional write overwrites a newer object only if its client is still connected',
    },
  },
  {
    name: 'files-read-from-any-copy',
    bug: 'an object is read from a replica that may be stale',
    edits: [
      {
        file: 'src/objects/metadata/transactions.ts',
        text: 'limit, withoutCount: true }',
        replacement: 'limit, withoutCount: true, serializable: true }',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/stale-servers.long.test.ts',
      name: 'a partitioned server never serves an overwritten object',
    },
  },
  {
    name: 'files-answered-after-one-disk',
    bug: 'a blob of an object counts once one server has it on disk',
    edits: [
      { file: 'src/platform/base/defaults.ts', text: 'MIN_SAFE_REPLICAS = 2', replacement: 'MIN_SAFE_REPLICAS = 1' },
    ],
    ...found('durability', 10),
  },
  {
    name: 'files-one-disk-while-growing',
    bug: 'one disk is enough for a blob until a second replica has caught up',
    edits: [
      {
        file: 'src/objects/placement-groups/records.ts',
        text: 'Math.max(1, count(writable()))',
        replacement: 'requiredReplicas(record)',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/records.test.ts',
      name: 'while a single-server cluster grows, a blob needs a second disk as soon as there is one',
    },
  },
  {
    name: 'files-removed-after-a-stale-read',
    bug: 'a blob is removed because a replica of the metadata that may be stale has no record of it',
    edits: [
      {
        file: 'src/objects/placement-groups/group-scan.ts',
        text: '[range(placementGroupKey(number)), ...pages]',
        replacement: '[range(placementGroupKey(number)), ...pages].map((pair) => ({ ...pair, serializable: true }))',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/reconciler.test.ts',
      name: 'a chunk is not deleted because a stale metadata replica lacks its record',
    },
  },
  {
    name: 'files-of-another-life-removed',
    bug: 'blobs of an earlier generation of the space are treated as orphans',
    edits: [
      {
        file: 'src/objects/placement-groups/blob-storage.ts',
        text: 'openChunks(generation.value.toString(16))',
        replacement: "openChunks('all')",
      },
    ],
    test: {
      file: 'src/objects/placement-groups/generations.test.ts',
      name: 'a server deletes no blobs of another generation of the metadata space',
    },
  },
  {
    name: 'files-copy-stays-early',
    bug: 'a replica of a placement group counts as complete before it has every blob',
    edits: [
      {
        file: 'src/objects/placement-groups/reconciler.ts',
        text: 'if (compared.late > 0) return',
        replacement: 'if (compared.late < 0) return',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/reconciler.test.ts',
      name: 'a joining replica is promoted only once it has every blob that exists',
    },
  },
  {
    name: 'files-part-not-compared',
    bug: 'an object refers to a blob without checking that it still exists, and that its placement group has not moved',
    edits: [
      {
        file: 'src/objects/s3/write-unversioned.ts',
        text: 'compare: [isFirstVersion(blobKey(blob)), unchanged(placementGroupKey(blob.group), blob.groupRevision)]',
        replacement:
          'compare: [isFirstVersion(blobKey(blob)), unchanged(placementGroupKey(blob.group), blob.groupRevision)].slice(2)',
      },
    ],
    test: {
      file: 'src/objects/s3/copy-object.test.ts',
      name: 'an object never references a blob whose record is gone or whose placement group has moved',
    },
  },
  {
    name: 'files-copy-frees-content',
    bug: 'the content of an object that is copied onto itself is freed',
    edits: [
      {
        file: 'src/objects/s3/write-unversioned.ts',
        text: 'if (head !== undefined && content === undefined) return',
        replacement: 'if (head !== undefined && content === undefined && blobs.length === 0) return',
      },
    ],
    test: {
      file: 'src/objects/s3/copy-object.test.ts',
      name: 'an object that is copied onto itself keeps its content',
    },
  },
  {
    name: 'objects-metadata-of-old-content',
    bug: 'a copy onto itself writes its metadata although the content was replaced meanwhile',
    edits: [
      {
        file: 'src/objects/s3/write-unversioned.ts',
        text: 'if (basis !== undefined) return finish(CHANGED)',
        replacement: 'if (basis !== undefined) return writeIfUnchanged(change, now)',
      },
    ],
    test: {
      file: 'src/objects/s3/copy-requests.test.ts',
      name: 'a copy onto itself never undoes a concurrent write or deletion',
    },
  },
  {
    name: 'objects-copy-undoes-deletion',
    bug: 'in a bucket with versions, a copy onto itself does not check that its source is still current',
    edits: [
      {
        file: 'src/objects/s3/versioning/add-version.ts',
        text: 'basis.modRevision !== state.revisions[0]',
        replacement: 'basis.modRevision < 0',
      },
    ],
    test: {
      file: 'src/objects/s3/copy-requests.test.ts',
      name: 'a copy onto itself never undoes a concurrent write or deletion',
    },
  },
  {
    name: 'objects-replaced-server-leaves',
    bug: 'a replaced server is removed while it still has blobs',
    edits: [
      {
        file: 'src/replication/replica/members/member-changes.ts',
        text: 'hasBlobs(context, server))',
        replacement: 'false)',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/leaving-servers.long.test.ts',
      name: 'a replaced server stays a member until its objects are on three others',
    },
  },
  {
    name: 'objects-drained-replicas-count',
    bug: 'replicas on servers that were drained during an upload count towards its durability',
    edits: [
      {
        file: 'src/objects/placement-groups/records.ts',
        text: 'return count(holders) >=',
        replacement: 'return holders.length >=',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/leaving-servers.long.test.ts',
      name: 'an object survives the drain of its receivers',
    },
  },
  {
    name: 'objects-outer-prefix-ignored',
    bug: 'a lifecycle rule with a prefix beside an empty filter expires the whole bucket',
    edits: [
      { file: 'src/objects/s3/lifecycle/filter.ts', text: ", ...conditionsOf(rule, 'Prefix')]", replacement: ']' },
    ],
    test: {
      file: 'src/objects/s3/lifecycle/rules.test.ts',
      name: 'a rule that an older version has stored never expires more than it did, and is reported',
    },
  },
  {
    name: 'files-name-not-durable',
    bug: 'a chunk is acknowledged before its directory entry is durable',
    edits: [
      {
        file: 'src/storage/blobs/blob-writer.ts',
        text: '(release) => disk.syncDirectory(directoryOf(context, blob.group), release)',
        replacement: '(release) => disk.makeDirectory(directoryOf(context, blob.group), release)',
      },
    ],
    test: {
      file: 'src/storage/blobs/store.test.ts',
      name: 'a completed blob survives a crash, and incomplete ones leave no partial chunk',
    },
  },
  {
    name: 'files-last-block-unchecked',
    bug: 'the checksum of the last block of a chunk is not compared',
    edits: [
      {
        file: 'src/storage/blobs/layout.ts',
        text: 'content.length === 0 || readU32',
        replacement: 'content.length === 0 || (at + step < bytes.length && readU32',
      },
      {
        file: 'src/storage/blobs/layout.ts',
        text: 'seedOf(context, name, number)))',
        replacement: 'seedOf(context, name, number))))',
      },
    ],
    test: {
      file: 'src/storage/blobs/store.test.ts',
      name: 'no byte of a corrupt block is returned, but the blocks before it are',
    },
  },
  {
    name: 'files-changed-on-the-way',
    bug: 'a server stores data from a peer without verifying the checksum',
    edits: [
      {
        file: 'src/protocol/wire/checksummed-stream.ts',
        text: 'if (sum !== readU32(head, 4)) return false',
        replacement: 'sum = readU32(head, 4)',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/bit-flips.long.test.ts',
      name: 'bits flipped in transit between servers are neither stored nor served',
    },
  },
  {
    name: 'files-moved-to-full-disk',
    bug: 'a replica of a placement group moves to a server whose disk is full',
    edits: [
      {
        file: 'src/objects/placement-groups/capacity.ts',
        text: 'roomAndOne === 0 ? UNLIMITED : roomAndOne - 1',
        replacement: 'roomAndOne < 0 ? roomAndOne : UNLIMITED',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/capacity.test.ts',
      name: 'a replica that joined since the last poll reduces the server’s free space',
    },
  },
  {
    name: 'files-late-part-stays',
    bug: 'a blob that arrives after its record was deleted stays for a day',
    edits: [
      {
        file: 'src/objects/placement-groups/deletions.ts',
        text: 'has: ({ id }) => deletedIds.has(id)',
        replacement: 'has: () => false',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/reconciler.test.ts',
      name: 'a blob whose record was deleted is removed, whether in progress or arriving late',
    },
  },
  {
    name: 'backup-forgets-too-much',
    bug: 'pruning old backups also removes the content of objects that later ones need',
    edits: [
      {
        file: 'src/ops/backup/prune.ts',
        text: 'if (needed.has(name)) continue',
        replacement: "if (needed.has(name) && name.startsWith('pieces/')) continue",
      },
    ],
    scenario: 'backups',
    check: 'restored',
    seeds: 2,
  },
  {
    name: 'prune-lists-before-lock',
    bug: 'pruning lists the backups before it has the lock, and deletes the content of one that completes meanwhile',
    edits: [
      { file: 'src/ops/backup/prune.ts', text: 'const snapshots = await readManifests(context)', replacement: '' },
      {
        file: 'src/ops/backup/prune.ts',
        text: 'const lock = await takeLock(',
        replacement: 'const snapshots = await readManifests(context); const lock = await takeLock(',
      },
    ],
    test: {
      file: 'src/ops/backup/prune.test.ts',
      name: 'a backup that completes while pruning waits for the lock keeps its content',
    },
  },
  {
    name: 'restore-overwrites-new-object',
    bug: 'a restore replaces an object that was written after the restore had found its key free',
    edits: [
      {
        file: 'src/objects/s3/backup-restore/restore-object.ts',
        text: 'if (existing !== undefined && !replaces)',
        replacement: 'if (existing !== undefined && !replaces && existing.modRevision < pinRevision)',
      },
    ],
    test: {
      file: 'src/ops/backup/restore.long.test.ts',
      name: 'an object that is written while it is being restored stays, with or without versioning',
    },
  },
  {
    name: 'backup-reads-names-once',
    bug: 'a backup lacks the objects that were deleted while it ran',
    edits: [
      {
        file: 'src/ops/backup/save.ts',
        text: '[last.listing, first.listing]',
        replacement: '[last.listing]',
      },
    ],
    test: {
      file: 'src/ops/backup/instant.long.test.ts',
      name: 'a backup without an instant has the objects that were deleted while it ran',
    },
  },
  {
    name: 'backup-lock-sleeps',
    bug: 'a command whose machine was suspended continues to remove content after another one has taken over',
    edits: [
      {
        file: 'src/ops/backup/context.ts',
        text: 'clock.wallMs() - wallMs)',
        replacement: 'clock.wallMs() - clock.wallMs() - wallMs)',
      },
    ],
    test: {
      file: 'src/ops/backup/lock.test.ts',
      name: 'a suspended command detects that it lost the lock before it deletes anything',
    },
  },
  {
    name: 'objects-garbage-freed-unconditionally',
    bug: 'the garbage collector deletes blob records although their garbage entry was removed after it was read',
    edits: [
      {
        file: 'src/objects/placement-groups/garbage-collector.ts',
        text: 'unchanged(entry.key, entry.modRevision))',
        replacement: 'unchanged(entry.key, entry.modRevision)).slice(1)',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/garbage-collector.test.ts',
      name: 'blobs stay if their garbage entry is removed after the collector has read it',
    },
  },
  {
    name: 'election-restarts-grace-period',
    bug: 'deleted objects are never freed while the leader changes every few minutes',
    edits: [
      {
        file: 'src/objects/placement-groups/garbage-collector.ts',
        text: 'const isLeader = leads()',
        replacement: 'const isLeader = leads(); if (!isLeader) samples.keepOnly([])',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/garbage-collector.test.ts',
      name: 'the grace period continues through elections, and restarts for a rewritten entry',
    },
  },
  {
    name: 'only-leader-frees-garbage',
    bug: 'deleted objects are never freed while their leader restarts every few minutes',
    edits: [
      {
        file: 'src/objects/placement-groups/garbage-collector.ts',
        text: 'samples === undefined ? done()',
        replacement: 'samples === undefined || !leads() ? done()',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/garbage-collector.test.ts',
      name: 'a follower reads one page a minute, and frees what the leader has left for three more minutes',
    },
  },
  {
    name: 'multipart-completed-after-abort',
    bug: 'a completion does not check that its upload still exists, and lists parts that an abort has freed',
    edits: [
      {
        file: 'src/objects/s3/multipart/complete.ts',
        text: 'compare: uploadUnchanged(req, seen.value),',
        replacement: 'compare: [],',
      },
    ],
    ...found('multipart', 10),
  },
  {
    name: 'multipart-aborted-after-completion',
    bug: 'an abort frees the parts of an upload that was completed since it read them',
    edits: [
      { file: 'src/objects/s3/multipart/create-abort.ts', text: ', ...uploadUnchanged(req, seen)]', replacement: ']' },
    ],
    ...found('multipart', 30),
  },
  {
    name: 'multipart-unlisted-part-leaks',
    bug: 'a completion does not free the parts that it leaves out',
    edits: [
      { file: 'src/objects/s3/multipart/complete.ts', text: 'freeBlobsOps(unused)', replacement: 'freeBlobsOps([])' },
    ],
    ...found('orphaned-blobs', 10),
  },
  {
    name: 'listed-chunk-not-durable',
    bug: 'a replica counts as complete with a chunk whose directory entry is not durable',
    edits: [
      {
        file: 'src/objects/placement-groups/anti-entropy.ts',
        text: 'if (listed.value.length === 0) return repair()',
        replacement: 'if (listed.ok) return repair()',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/anti-entropy-scheduler.test.ts',
      name: 'anti-entropy reruns with backoff after a problem, rarely for lost blobs, and daily',
    },
  },
  {
    name: 'returning-replica-joins-again',
    bug: 'a complete replica that a plan takes back counts as joining, which lowers the failure margin',
    edits: [
      {
        file: 'src/objects/placement-groups/records.ts',
        text: 'unchecked(returns(replica) ?',
        replacement: 'unchecked(returns === undefined ?',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/reconciler.test.ts',
      name: 'a rebalanced replica that is needed again stays complete, but an abandoned one joins again',
    },
  },
  {
    name: 'abandoned-joiner-counts-as-complete',
    bug: 'a joining replica that a plan gives up counts for the failure margin',
    edits: [
      {
        file: 'src/objects/placement-groups/records.ts',
        text: 'wasComplete: false }',
        replacement: 'wasComplete: true }',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/records.test.ts',
      name: 'an abandoned joiner is not complete, and the replica that it was to replace returns as complete',
    },
  },
  {
    name: 'stale-replica-returns-as-complete',
    bug: 'a leaving replica that receives no new blobs is taken back as complete',
    edits: [
      {
        file: 'src/objects/placement-groups/records.ts',
        text: 'const mayReturn = complete.filter(',
        replacement: 'const mayReturn = record.copies.filter(',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/reconciler.test.ts',
      name: 'a rebalanced replica that is needed again stays complete, but an abandoned one joins again',
    },
  },
  {
    name: 'stalled-disk-counts-as-complete',
    bug: 'blobs that a stalled disk has not written are reported as replicated',
    edits: [
      {
        file: 'src/objects/placement-groups/reconciler.ts',
        text: 'stats.pending(blob.group, 1)',
        replacement: 'stats.pending(blob.group, 0)',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/slow-disks.long.test.ts',
      name: 'a disk that is behind is reported as incomplete, and catches up',
    },
  },
  {
    name: 'peer-overload-is-a-lost-connection',
    bug: 'an upload that overloaded disks refuse does not get SlowDown',
    edits: [
      {
        file: 'src/objects/placement-groups/peer-client.ts',
        text: ", 'too-many-requests'] as const",
        replacement: '] as const',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/slow-disks.long.test.ts',
      name: 'an upload gets SlowDown if two of three disks are behind',
    },
  },
]
