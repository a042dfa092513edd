/** Bugs in the rise to the floor, and in upgrades that finish by themselves. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const MEMBERS = 'src/cluster/member/members'
const SPACES = 'src/cluster/spaces'
const FLOOR_TEST = `${MEMBERS}/floor.test.ts`
const GATE = { file: FLOOR_TEST, name: 'until the rise, spaces that have a quorum serve reads, and refuse writes' }
const FINISH = `${MEMBERS}/automatic-finish.ts`
const FINISH_TEST = `${MEMBERS}/automatic-finish.long.test.ts`
const ARCHIVE_TEST = 'src/lab/scenarios/archive/upgrade.long.test.ts'
const REFUSALS = {
  file: 'src/server/old-backup-commands.test.ts',
  name: 'a list of spaces without shards, and a snapshot without packs, are refused',
}

export const FLOOR_MUTANTS: readonly Mutant[] = [
  {
    name: 'floor-awaits-every-member',
    bug: 'a cluster of an early release accepts no writes while one member is down',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: 'if (level <= FLOOR_LEVEL) return undefined',
        replacement: 'if (level < FLOOR_LEVEL) return undefined',
      },
    ],
    test: { file: FLOOR_TEST, name: 'founders at the floor stay unconfirmed until the last one has started' },
  },
  {
    name: 'floor-never-reached',
    bug: 'only new clusters rise by themselves',
    edits: [
      {
        file: `${MEMBERS}/automatic-raise.ts`,
        text: 'levels.hasFloor() && !levels.isClusterNew()',
        replacement: 'levels.current > 0 && !levels.isClusterNew()',
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['counter'], operators: ['floor'] },
    check: 'terminates',
    seeds: 5,
  },
  {
    name: 'floor-gate-skips-spaces',
    bug: 'a space accepts writes before the home group has reached the floor',
    edits: [
      {
        file: 'src/replication/replica/proposals/proposal-routing.ts',
        text: 'proposals.waiting(context.floorRefusal())',
        replacement: 'proposals.waiting()',
      },
    ],
    test: GATE,
  },
  {
    name: 'floor-gate-skips-crdts',
    bug: 'an available space accepts writes below the floor',
    edits: [
      {
        file: `${SPACES}/available-replicas.ts`,
        text: 'withFloorGate(crdt, context.levels.floorRefusal)',
        replacement: 'withFloorGate(crdt, () => undefined)',
      },
    ],
    test: GATE,
  },
  {
    name: 'floor-admits-early-peer',
    bug: 'the handshake admits a server that cannot read the floor’s commands',
    edits: [{ file: `${MEMBERS}/feature-levels.ts`, text: 'Math.max(level, FLOOR_LEVEL)', replacement: 'level' }],
    test: { file: FLOOR_TEST, name: 'a server below the floor is refused even before the cluster has risen' },
  },
  {
    name: 'founder-with-spaces-is-blank',
    bug: 'a founder that holds only spaces is discarded as blank',
    edits: [{ file: `${MEMBERS}/lost-disk.ts`, text: ' && home.spaces().length === 0', replacement: '' }],
    test: {
      file: `${MEMBERS}/lost-disk-decisions.test.ts`,
      name: 'a directory that may have data is never recorded as blank, which would let it be replaced',
    },
  },
  {
    name: 'rise-ends-unlisted-handover',
    bug: 'after the rise, an early release’s unlisted replica is deleted with its writes',
    edits: [
      {
        file: `${SPACES}/replica-reconciler.ts`,
        text: 'wanted.get(space)?.copy === copy)',
        replacement: 'wanted.get(space)?.copy === copy || !wanted.has(space))',
      },
    ],
    test: {
      file: `${SPACES}/available-drain.long.test.ts`,
      name: 'a drained server replicates its isolated writes before deleting its replica',
    },
  },
  {
    name: 'finish-counts-through-rollback',
    bug: 'the day of uptime continues after a rollback',
    edits: [
      {
        file: FINISH,
        text: 'line === lineOf(member, member.identity.current.previousIncarnation, uptimeMs)',
        replacement: "line !== ''",
      },
    ],
    test: { file: FINISH_TEST, name: 'a rollback restarts the count' },
  },
  {
    name: 'finish-by-guest',
    bug: 'a script that opens the store finishes its upgrade',
    edits: [{ file: FINISH, text: '!member.isGuest && olderCallers', replacement: 'olderCallers' }],
    test: {
      file: FINISH_TEST,
      name: 'a guest keeps the count, adds nothing to it, and counts once it has called `start`',
    },
  },
  {
    name: 'finish-without-absent-member',
    bug: 'the consent of a stopped member counts, although it may be starting the previous release',
    edits: [{ file: FINISH, text: "links.isUp(id, 'control') && ", replacement: 'links !== undefined && ' }],
    test: { file: FINISH_TEST, name: 'a member’s consent ends when it is stopped, or rolled back' },
  },
  {
    name: 'finish-locks-out-older-process',
    bug: 'the upgrade finishes while a process of the previous release shares the directory',
    edits: [{ file: FINISH, text: '&& olderCallers === 0', replacement: '&& olderCallers >= 0' }],
    test: { file: FINISH_TEST, name: 'the count restarts when the last process of the previous release has left' },
  },
  {
    name: 'raise-without-image',
    bug: 'the newest image of an archive names the level from before a raise',
    edits: [
      {
        file: 'src/ops/archive/uploader.ts',
        text: 'this.#image.level < this.#host.source.identity().level',
        replacement: 'this.#image.level < 0',
      },
    ],
    test: { file: ARCHIVE_TEST, name: 'a raise is followed by one new image, also if the server stops at once' },
  },
  {
    name: 'handover-to-previous-release',
    bug: 'a rolled-back deploy stops the running server, and then cannot open its store',
    edits: [
      {
        file: 'src/ops/archive/ownership.ts',
        text: 'levelOfWriter(requester) < level',
        replacement: 'levelOfWriter(requester) < 0',
      },
    ],
    test: { file: ARCHIVE_TEST, name: 'afterwards only this release does, even while the new image is missing' },
  },
  {
    name: 'packs-pointers-to-older-command',
    bug: 'an older backup command gets pointers, and saves them without their packs',
    edits: [
      {
        file: 'src/server/backup-streams.ts',
        text: '!metadata.has(PACKS_METADATA)',
        replacement: 'PACKS_METADATA.length === 0',
      },
    ],
    test: REFUSALS,
  },
  {
    name: 'shards-hidden-from-older-command',
    bug: 'an older backup command gets a list of spaces that it misreads',
    edits: [
      { file: `${SPACES}/spaces.ts`, text: 'if (!parts) return', replacement: 'if (parts === undefined) return' },
    ],
    test: REFUSALS,
  },
  {
    name: 'lagging-server-denies-feature',
    bug: 'a server that has missed the end of the upgrade answers with a final error',
    edits: [
      {
        file: `${MEMBERS}/feature-levels.ts`,
        text: 'barrier.ok ? err(missingFeatureError(name)) : barrier',
        replacement: 'err(missingFeatureError(name))',
      },
    ],
    test: {
      file: `${MEMBERS}/feature-levels.test.ts`,
      name: 'a feature is refused for good only after a read barrier, and with the remedy',
    },
  },
]
