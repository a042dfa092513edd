/** Mutants in delayed and grouped segments, and in the pacing of a stream of pushes. */
import type { CaughtBySeeds, Mutant } from '../../../src/cli/lab/mutants.ts'

const QUEUE = 'src/storage/mvcc/queue'
const STORE_TESTS = `${QUEUE}/segment-kinds.test.ts`
const CLIENT_TESTS = 'src/client/queue/segment-kinds.long.test.ts'
const STREAM = 'src/client/queue/dispatch/push-stream.ts'
const STREAM_TESTS = 'src/client/queue/dispatch/push-stream.long.test.ts'
const MODEL = {
  file: STORE_TESTS,
  name: 'packed jobs behave like jobs with keys, and their index follows from the keys',
}
const ATTEMPTS = {
  file: CLIENT_TESTS,
  name: 'packed delayed and grouped jobs keep their own attempts, or get the queue’s',
}

type Edit = readonly [file: string, text: string, replacement: string]

const editsOf = ([file, text, replacement]: Edit): Mutant['edits'] => [{ file, text, replacement }]

const inScenario = (name: string, bug: string, check: string, edit: Edit): Mutant & CaughtBySeeds => ({
  name: `kinds-${name}`,
  bug,
  edits: editsOf(edit),
  scenario: 'queue',
  check,
  seeds: 60,
})

const inTest = (name: string, bug: string, test: { file: string; name: string }, edit: Edit): Mutant => ({
  name: `kinds-${name}`,
  bug,
  edits: editsOf(edit),
  test,
})

export const SEGMENT_KIND_MUTANTS: readonly Mutant[] = [
  inScenario('due-at-once', 'a delayed segment is stored as a ready one', 'queue-early', [
    `${QUEUE}/segments.ts`,
    'kind.dueMs <= clusterMs',
    'kind.dueMs > 0',
  ]),
  inTest('due-job-loses-options', 'a delayed job loses its retry options when it is due', ATTEMPTS, [
    `${QUEUE}/job-record.ts`,
    'json === NO_OPTIONS ? undefined : utf8(json)',
    "json !== '' || json === NO_OPTIONS ? undefined : utf8(json)",
  ]),
  inTest('grouped-job-ignores-defaults', 'a grouped job does not get the default options of its queue', ATTEMPTS, [
    `${QUEUE}/job-record.ts`,
    '...withDefaults(fields, defaults), writes: 0, slot: true',
    '...withDefaults(fields, defaults && undefined), writes: 0, slot: true',
  ]),
  {
    ...inScenario('job-stays-in-segment', 'a claimed job stays in its grouped segment', 'invariant job-in-one-place', [
      `${QUEUE}/grouped-segments.ts`,
      'filterSegment(segment, (i) => !taken.has(i))',
      'filterSegment(segment, () => true)',
    ]),
    firstSeed: 16,
  },
  {
    ...inScenario('batch-uncounted', 'the jobs of a batch do not count for their groups', 'invariant groups-counted', [
      `${QUEUE}/queue-index.ts`,
      'groups.followBatch(writer, queue, id, groupsInBatch(queue, to))',
      'groups.followBatch(writer, queue, id, groupsInBatch(queue, undefined))',
    ]),
    firstSeed: 16,
  },
  inTest('no-slot', 'a packed job loses its group’s slot when it is unpacked', MODEL, [
    `${QUEUE}/job-record.ts`,
    'writes: 0, slot: true',
    'writes: 0',
  ]),
  inTest(
    'unpacked-loses-place',
    'an unpacked job of a group is ordered by the write that unpacks it',
    { file: STORE_TESTS, name: 'the jobs of a group keep their order, however they are unpacked' },
    [`${QUEUE}/group-index.ts`, 'seesKinds && version === 1', 'seesKinds && version === 0'],
  ),
  inTest('promoted-keeps-place', 'a promoted segment overtakes the jobs that were pushed during its delay', MODEL, [
    `${QUEUE}/kind-index.ts`,
    'revision > createRevision &&',
    'revision < 0 &&',
  ]),
  inTest('due-entry-stays', 'a segment stays among the delayed jobs', MODEL, [
    `${QUEUE}/kind-index.ts`,
    'segmentDueItem(before.kind.dueMs, name), false)',
    'segmentDueItem(before.kind.dueMs + 1, name), false)',
  ]),
  inTest('extracted-is-ready', 'a job that leaves a delayed segment is ready', MODEL, [
    `${QUEUE}/segments.ts`,
    'for (const pair of ownKeysOf(queue, job, dueMs)) write.put',
    'for (const pair of ownKeysOf(queue, job, undefined)) write.put',
  ]),
  inTest(
    'overtaken',
    'a job of a lower priority overtakes a segment that the take has promoted',
    { file: STORE_TESTS, name: 'no job overtakes a segment that the same take has promoted' },
    [`${QUEUE}/dequeue.ts`, 'isFull ||= segments.isBlockedBefore(order)', ''],
  ),
  inTest(
    'hide-priority',
    'due segments are claimed ahead of a due job with a priority',
    { file: STORE_TESTS, name: 'among many due segments, a job with a priority goes first' },
    [`${QUEUE}/due-jobs.ts`, ' && queues.lanes.dueLanes(queue, timeMs, 1).length === 0', ''],
  ),
  inTest(
    'rate-uncounted',
    'the start of a group’s only job does not count for its rate',
    { file: STORE_TESTS, name: 'the rate of a group counts the start of its only job' },
    [`${QUEUE}/take-turns.ts`, ' && flow?.groups?.rate === undefined', ''],
  ),
  inTest(
    'no-turns',
    'a group of packed jobs never gives up its turn',
    { file: STORE_TESTS, name: 'a group gets a key only if it has more jobs, and then takes turns' },
    [`${QUEUE}/take-turns.ts`, 'counts.ready === 1 && ', ''],
  ),
  inTest(
    'restored-stay-ready',
    'a restored segment stays in the list of ready ones',
    {
      file: STORE_TESTS,
      name: 'older commands see every segment as ready, and the first new one files restored segments by their kind',
    },
    [`${QUEUE}/packed-index.ts`, '[...stale, before]', '[before]'],
  ),
  inTest(
    'undo-without-due-key',
    'a delayed job that an undo returns never becomes due',
    { file: CLIENT_TESTS, name: 'an undo returns delayed and grouped jobs as they were, and removes later ones' },
    ['src/client/undo/revert-job.ts', 'name === packedDueKey ?', "name === '' ?"],
  ),
  inTest(
    'stream-never-pauses',
    'a producer paces although other processes claim its jobs',
    {
      file: 'src/client/queue/dispatch/push-stream.test.ts',
      name: 'pacing pauses while other processes claim the jobs of a stream',
    },
    [STREAM, 'if (this.#isPacing) this.#unclaimed++', ''],
  ),
  inTest(
    'stream-waits-for-response',
    'a completion waits for as long as a push has no response',
    { file: STREAM_TESTS, name: 'no request waits for a push whose response is lost' },
    [STREAM, 'setTimer(MAX_WAIT_MS,', 'setTimer(1_000 * MAX_WAIT_MS,'],
  ),
]
