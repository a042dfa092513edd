/** Mutants of continuous backup. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const START = 'src/lab/scenarios/archive/start.long.test.ts'
const RUNNING = 'src/lab/scenarios/archive/running.long.test.ts'
const STEPS = 'src/lab/scenarios/archive/steps.long.test.ts'

export const ARCHIVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'archive-cuts-during-replay',
    bug: 'a restarted server takes cuts while its groups are still replaying',
    edits: [
      {
        file: 'src/ops/archive/cutter.ts',
        text: 'if (this.unreplayedEntries() > 0) return false',
        replacement: 'if (this.unreplayedEntries() < 0) return false',
      },
    ],
    scenario: 'archive',
    check: 'cut-is-prefix',
    seeds: 12,
  },
  {
    name: 'archive-prunes-within-retention',
    bug: 'a prune keeps only the newest image, whatever the retention',
    edits: [
      {
        file: 'src/ops/archive/uploader.ts',
        text: 'clock.wallMs() - settings.keepMs\n    const images',
        replacement: 'clock.wallMs() - 0 * settings.keepMs\n    const images',
      },
    ],
    scenario: 'archive',
    check: 'keeps-retention',
    seeds: 12,
  },
  {
    name: 'archive-keeps-cut-of-lost-chunk',
    bug: 'a cut is archived without a chunk that was deleted before its upload',
    edits: [
      {
        file: 'src/ops/archive/pending-cuts.ts',
        text: 'note(path, exists && isChunkLost(path))',
        replacement: 'if (exists && isChunkLost(path)) cut.chunks.delete(path)',
      },
    ],
    test: { file: RUNNING, name: 'the moments of an object that was deleted during an outage are a hole' },
  },
  {
    name: 'archive-repeats-revisions',
    bug: 'a restore continues from the last archived revision',
    edits: [
      {
        file: 'src/ops/archive/skip.ts',
        text: 'revision + SKIPPED_REVISIONS',
        replacement: 'revision + 0 * SKIPPED_REVISIONS',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/running.long.test.ts',
      name: 'a restore drops the history, and undo works on later writes; a handover keeps it',
    },
  },
  {
    name: 'archive-restores-later-cut',
    bug: 'a restore to a time takes all cuts of its last record',
    edits: [
      {
        file: 'src/ops/archive/replay.ts',
        text: 'tooLate < 0 ? record.cuts : record.cuts.slice(0, tooLate)',
        replacement: 'record.cuts',
      },
    ],
    test: { file: STEPS, name: 'an archive keeps its promises in the step lose-disk' },
  },
  {
    name: 'archive-prunes-live-chunks',
    bug: 'pruning deletes chunks that the oldest image needs',
    edits: [
      {
        file: 'src/ops/archive/prune.ts',
        text: ' && inventory.get(chunk.path) !== chunk.label && !isLive(chunk)',
        replacement: ' && inventory.size >= 0 && isLive.length > 0',
      },
    ],
    test: { file: RUNNING, name: 'pruning keeps the chunks of an object that is older than the retention' },
  },
  {
    name: 'archive-accepts-rolled-back-directory',
    bug: 'a directory that is behind its archive continues it',
    edits: [
      {
        file: 'src/ops/archive/connect.ts',
        text: '(left[logKey(log)] ?? log.index) < log.index',
        replacement: '(left[logKey(log)] ?? log.index) < 0',
      },
    ],
    test: { file: STEPS, name: 'an archive keeps its promises in the step roll-back' },
  },
  {
    name: 'archive-ignores-refusal',
    bug: 'a new server claims the archive although its writer has answered',
    edits: [
      {
        file: 'src/ops/archive/succession.ts',
        text: '  const isDeclined =',
        replacement: "  if (String(state.type) === 'asking') return state\n  const isDeclined =",
      },
    ],
    test: { file: STEPS, name: 'an archive keeps its promises in the step staging' },
  },
  {
    name: 'archive-acknowledges-after-pause',
    bug: 'a paused server acknowledges writes although another has its archive',
    edits: [
      {
        file: 'src/ops/archive/ack-gate.ts',
        text: 'this.#held.length === 0 && this.#mayPass(held)',
        replacement: 'this.#held.length === 0',
      },
    ],
    test: { file: STEPS, name: 'an archive keeps its promises in the step zombie' },
  },
  {
    name: 'archive-confirms-early',
    bug: 'archived() returns before the last cut is uploaded',
    edits: [
      {
        file: 'src/ops/archive/writer.ts',
        text: '(this.#uploader?.archivedSerial ?? 0) >= serial &&',
        replacement: '(this.#uploader?.archivedSerial ?? 0) >= 0 &&',
      },
    ],
    test: {
      file: RUNNING,
      name: 'a writer that was displaced during an outage stops, and stays stopped in the next outage',
    },
  },
  {
    name: 'archive-begins-on-unmarked-target',
    bug: 'a mistyped target starts an empty store',
    edits: [
      {
        file: 'src/ops/archive/empty-directory.ts',
        text: "if (mark.type === 'unmarked')",
        replacement: "if (mark.type === 'unmarked' && members.length > 0)",
      },
    ],
    test: { file: START, name: 'an empty directory refuses an unmarked target, and one that is down' },
  },
  {
    name: 'archive-grows-unrecorded',
    bug: 'a server adds a member before its archive says so',
    edits: [
      {
        file: 'src/ops/archive/writer.ts',
        text: "      await this.flush(timeoutMs, 'recorded')\n      return end",
        replacement: "      await this.flush(timeoutMs, 'recorded').catch(() => undefined)\n      return end",
      },
    ],
    test: { file: START, name: 'the first join waits for the archive, after which the server never comes back alone' },
  },
  {
    name: 'archive-uploads-timekeeping',
    bug: 'an idle server uploads its clock and lease checkpoints',
    edits: [{ file: 'src/ops/archive/log-tap.ts', text: 'if (isTimekeeping(group, data)) continue', replacement: '' }],
    test: {
      file: RUNNING,
      name: 'an idle writer writes and lists nothing, and its polls cost under half a dollar a month',
    },
  },
  {
    name: 'archive-holds-whole-log',
    bug: 'an outage of the target lets the WAL grow without bound',
    edits: [
      {
        file: 'src/ops/archive/writer.ts',
        text: 'tap.log.sizeBytes() > limitBytes ||',
        replacement: 'tap.log.sizeBytes() > 100 * limitBytes ||',
      },
    ],
    test: { file: RUNNING, name: 'an outage stops no write, warns, bounds the WAL, and ends with an image' },
  },
  {
    name: 'archive-keeps-erased-values',
    bug: 'the record of the image after a reclaim has the erased entries',
    edits: [
      {
        file: 'src/ops/archive/uploader.ts',
        text: 'local.current.needsImage === true && !needs.isBroken && cutter.take()',
        replacement: 'local.current.needsImage === true && needs.isBroken && cutter.take()',
      },
    ],
    test: { file: RUNNING, name: 'a value that reclaim has erased leaves the archive with the retention' },
  },
  {
    name: 'archive-restores-running-queues',
    bug: 'a restore to a time lets the queues run',
    edits: [
      {
        file: 'src/cli/backup/archive/restore.ts',
        text: "pausesQueues = !parsed.flag('no-pause-queues')",
        replacement: "pausesQueues = parsed.flag('pause-queues')",
      },
    ],
    test: {
      file: 'src/cli/backup/archive/single-server.long.test.ts',
      name: 'a restore to a time pauses the queues, and its directory replaces the store after adopt',
    },
  },
]
