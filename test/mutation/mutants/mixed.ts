/** Bugs between features that were once released, and that the scenario `mixed` finds by its general checks. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'
import type { Case } from '../../../src/lab/index.ts'

const scenario = 'mixed'
const seeds = 200

const hasOutage = ({ plan, workload }: Case): boolean =>
  plan.some((fault) => fault.kind === 'crash' && fault.params.targets.length === workload.servers)

export const MIXED_MUTANTS: readonly Mutant[] = [
  {
    name: 'mixed-undo-loses-its-history',
    bug: 'an automatic compaction removes the history that an interrupted undo still needs',
    edits: [
      {
        file: 'src/storage/mvcc/history-pins.ts',
        text: '  return oldest\n',
        replacement: '  return oldest?.revision === 0 ? oldest : undefined\n',
      },
    ],
    scenario,
    mix: { workloads: ['config'], operators: ['undo'] },
    check: 'no-harm',
    seeds,
    needs: ({ workload }) => workload.mix?.retentionMs !== undefined,
    firstSeed: 52,
  },
  {
    name: 'mixed-write-dated-after-outage',
    bug: 'a write from just before an outage gets the time of its end, so that an undo to that time reverts it',
    edits: [
      {
        file: 'src/replication/replica/maintenance/revision-timestamps.ts',
        text: "{ term: leaderTerm }), 'backdated')",
        replacement: "{ term: leaderTerm }), 'now')",
      },
    ],
    scenario,
    mix: { workloads: ['config'], operators: [] },
    check: 'timestamps',
    seeds,
    needs: hasOutage,
    firstSeed: 11,
  },
  {
    name: 'mixed-undo-drops-lease',
    bug: 'an undo brings a key back without its lease',
    edits: [{ file: 'src/client/undo/writer.ts', text: 'ignoreLease ? 0n : old.lease', replacement: '0n' }],
    scenario,
    mix: { workloads: ['config'], operators: ['undo'] },
    check: 'outcome',
    seeds,
  },
  {
    name: 'mixed-undo-keeps-added-ttl',
    bug: 'an undo compares only values, so a TTL that was added stays',
    edits: [{ file: 'src/client/undo/snapshots.ts', text: 'old.lease !== now.lease || ', replacement: '' }],
    test: {
      file: 'src/client/undo/undo.long.test.ts',
      name: 'undo reverts a key’s lease with its value, and names a lease that is gone',
    },
  },
  {
    name: 'mixed-undo-reverts-queue-by-key',
    bug: 'an undo reverts each key of a queue on its own, and misses or loses jobs if workers continue',
    edits: [
      {
        file: 'src/client/undo/plan.ts',
        text: '(await queueSteps(reader, difference)) ?? [write]',
        replacement: '[write]',
      },
    ],
    scenario,
    mix: { workloads: ['queue'], operators: ['undo'] },
    check: 'queue-undone',
    seeds,
    firstSeed: 50,
  },
  {
    name: 'mixed-restore-overwrites-live-values',
    bug: 'a restore writes the values of an available space unconditionally, over those of live writers',
    edits: [
      {
        file: 'src/ops/restore/space.ts',
        text: 'await mergeValues({ world, space, generation: plan.generation, saved }, plan.round, load, onMarked)',
        replacement: `const marker = restoreMarker(client, name, file.kind, saved.backup)
    await marker.put()
    await onMarked()
    await load(async (record) => space.backup.load(record))
    await marker.delete()`,
      },
    ],
    test: {
      file: 'src/ops/restore/available.long.test.ts',
      name: 'a restore keeps the writes that clients make meanwhile, and the last record of each value',
    },
  },
  {
    name: 'mixed-restore-doubles-counters',
    bug: 'a repeated restore does not recognise the increments of the interrupted one',
    edits: [
      {
        file: 'src/ops/backup/merge-values.ts',
        text: 'const actor = actorOf(merge, round)',
        replacement: 'const actor = actorOf(merge, merge.world.clock.wallMs())',
      },
    ],
    scenario,
    mix: { workloads: ['counter'], operators: ['restore'] },
    check: 'outcome',
    seeds,
  },
  {
    name: 'mixed-hook-blocks-restore',
    bug: 'the lock of a scaling hook is a write to an empty cluster, which then takes no backup',
    edits: [
      { file: 'src/ops/scale/hook-lock.ts', text: 'if (await isUnused()) {', replacement: 'if (ttlSeconds < 0) {' },
    ],
    scenario,
    mix: { workloads: ['counter'], operators: ['restore-cluster'] },
    check: 'outcome',
    seeds,
  },
  {
    name: 'mixed-offline-token-by-own-clock',
    bug: 'the tokens of offline clients expire by each server’s own clock',
    edits: [
      {
        file: 'src/server/available-services.ts',
        text: 'const pulls = ',
        replacement: `tokenClock = { wallMs: () => world.clock.wallMs(), readings: () => [world.clock.wallMs()] }
  const pulls = `,
      },
    ],
    scenario,
    mix: { workloads: ['offline-clients'], operators: [] },
    check: 'token',
    seeds,
    needs: ({ plan }) => plan.some(({ kind }) => kind === 'wall-jump'),
    firstSeed: 46,
  },
  {
    name: 'mixed-doctor-blames-the-witness',
    bug: 'doctor says that the server with the data has lost its disk',
    edits: [
      {
        file: 'src/ops/health/lost-disks.ts',
        text: 'formatList(lost)} ${disks}',
        replacement: 'formatList(witnesses)} ${disks}',
      },
    ],
    scenario,
    mix: { workloads: ['counter'], operators: ['doctor'] },
    check: 'doctor-blames',
    seeds,
    firstSeed: 88,
  },
  {
    name: 'mixed-undo-revives-jobs-before-limits',
    bug: 'an undo writes a queue’s settings after its jobs',
    edits: [
      {
        file: 'src/client/undo/settings-steps.ts',
        text: '...step, isRestriction: true',
        replacement: '...step, isRestriction: false',
      },
    ],
    scenario,
    mix: { workloads: ['queue'], operators: ['undo'] },
    check: 'queue-rules',
    seeds,
  },
  {
    name: 'mixed-undo-reorders-silently',
    bug: 'an undo puts a job behind later ones of its group, and does not say so',
    edits: [
      {
        file: 'src/client/undo/group-order.ts',
        text: 'if (before !== undefined && !precedes',
        replacement: 'if (before?.lastRevisionNow === 0 && !precedes',
      },
    ],
    test: {
      file: 'src/client/undo/queue-rules.long.test.ts',
      name: 'undo names a group exactly if it loses its order: the first jobs were completed',
    },
  },
  {
    name: 'mixed-restore-writes-jobs-before-limits',
    bug: 'a restore by value writes a queue’s settings after its jobs',
    edits: [
      {
        file: 'src/ops/restore/space.ts',
        text: 'restrictedQueueOf(kv) !== undefined',
        replacement: "restrictedQueueOf(kv)?.name === ''",
      },
    ],
    test: {
      file: 'src/ops/restore/queues.test.ts',
      name: 'a restore by value writes limits first, and names the groups that it reorders',
    },
  },
  {
    name: 'mixed-restore-publishes',
    bug: 'a restore writes private objects into a public bucket',
    edits: [
      {
        file: 'src/ops/restore/objects.ts',
        text: 'allowsPublic || saved.listings.length === 0',
        replacement: 'allowsPublic || saved.listings.length >= 0',
      },
    ],
    scenario,
    mix: { workloads: ['counter'], operators: ['restore-bucket'] },
    check: 'published',
    seeds,
    firstSeed: 15,
  },
  {
    name: 'mixed-restore-stops-backups',
    bug: 'one space that is being restored fails the backup of all',
    edits: [{ file: 'src/ops/backup/save-spaces.ts', text: "  'restoring',\n", replacement: '' }],
    scenario,
    mix: { workloads: ['counter'], operators: ['restore'] },
    check: 'terminates',
    seeds,
    firstSeed: 196,
  },
  {
    name: 'mixed-half-restore-saved-as-whole',
    bug: 'a backup takes a half-restored space for complete, so the prune deletes its source',
    edits: [
      {
        file: 'src/ops/backup/save-spaces.ts',
        text: 'saved?.isPartial === true',
        replacement: 'saved?.isPartial === false',
      },
    ],
    scenario,
    mix: { workloads: ['counter'], operators: ['restore'] },
    check: 'unfinished',
    seeds,
  },
  {
    name: 'archive-omits-synced-replica',
    bug: 'the archive leaves out an available space whose replica got all its data by a full sync',
    edits: [
      {
        file: 'src/ops/archive/log-tap.ts',
        text: 'this.#founded.get(group) ?? 1',
        replacement: 'Math.max(1, this.#founded.get(group) ?? 1)',
      },
    ],
    test: {
      file: 'src/lab/scenarios/mixed/archive-copy.long.test.ts',
      name: 'the archive has an available space whose replica got all its data by a full sync',
    },
  },
  {
    name: 'mixed-archive-omits-available-spaces',
    bug: 'a cut leaves out the replicas that have no founding entries, such as those of available spaces',
    edits: [
      {
        file: 'src/ops/archive/cutter.ts',
        text: 'if (index >= tap.firstCompleteIndex(group))',
        replacement: 'if (index >= (tap.firstCompleteIndex(group) || Infinity))',
      },
    ],
    scenario,
    mix: { workloads: ['election', 'notary', 'archive'], operators: ['undo', 'auth', 'restore'] },
    check: 'archived-is-kept',
    seeds,
  },
]
