/** Mutants of acknowledging by the archive, and of the succession of its writers. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ARCHIVE = 'src/ops/archive'
const directed = (name: string) => ({ file: 'src/lab/scenarios/archive/acknowledge.long.test.ts', name })
const exhaustive = {
  file: `${ARCHIVE}/succession.test.ts`,
  name: 'a successor or a standby owns the archive alone, and in time',
}

export const SUCCESSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'acknowledges-before-upload',
    bug: 'a write is acknowledged once it has a cut, although the record is not stored',
    edits: [{ file: `${ARCHIVE}/ack-gate.ts`, text: 'serial <= restorableSerial()', replacement: 'serial < Infinity' }],
    test: directed('a restart archives what the crash has left before it shows it'),
  },
  {
    name: 'restart-shows-unarchived-write',
    bug: 'a restart serves the entries that a crash has kept from the archive',
    edits: [{ file: `${ARCHIVE}/server-backup.ts`, text: 'await this.#flushAll()', replacement: '' }],
    test: directed('a restart archives what the crash has left before it shows it'),
  },
  {
    name: 'cut-off-owner-renews-leases',
    bug: 'a server that is cut off renews a lock that its successor gives away',
    edits: [
      {
        file: 'src/replication/replica/facade.ts',
        text: 'asOwner(replica, deadlineMs, done, () => {',
        replacement: 'asOwner({ ...replica, isClosed: true }, deadlineMs, done, () => {',
      },
    ],
    test: directed('a server that is cut off renews no lease that its successor may give away'),
  },
  {
    name: 'busy-owner-starves-successor',
    bug: 'an owner that writes without a pause never sees a request',
    edits: [{ file: `${ARCHIVE}/record-log.ts`, text: 'owner !== id || ', replacement: 'owner === id || ' }],
    test: directed('a successor gets the archive from an owner that writes without a pause'),
  },
  {
    name: 'standby-discards-own-writes',
    bug: 'a directory that has written without its backup is replaced by the archive',
    edits: [{ file: `${ARCHIVE}/standby.ts`, text: 'lastIndex > (note.logEnds[group] ?? 0)', replacement: 'false' }],
    test: directed('a directory that has written without its backup is not replaced'),
  },
  {
    name: 'declined-requester-keeps-waiting',
    bug: 'an owner that stops just after declining a request lets the requester claim during its lease',
    edits: [{ file: `${ARCHIVE}/succession.ts`, text: ' && state.isDeclining !== true', replacement: '' }],
    test: exhaustive,
  },
  {
    name: 'standby-never-probes',
    bug: 'a standby waits for a successor that has died',
    edits: [{ file: `${ARCHIVE}/succession.ts`, text: 'isQuiet && canAnswerProbes(head.owner)', replacement: 'false' }],
    test: exhaustive,
  },
  {
    name: 'abandoned-upload-commits',
    bug: 'an upload commits long after its client has given it up, and overwrites a newer one',
    edits: [
      {
        file: 'src/objects/s3/write-object.ts',
        text: 'content && req.isCancelled?.() === true',
        replacement: 'content && Boolean(0)',
      },
    ],
    test: directed('an upload that its client has given up does not commit once its chunks are archived'),
  },
  {
    name: 'standby-forgets-rival-during-drain',
    bug: 'after a long drain, a standby claims ahead of the server that has asked',
    edits: [
      {
        file: 'src/ops/archive/succession.ts',
        text: 'askedAtMs: nowMs, isGranted',
        replacement: 'askedAtMs: state.askedAtMs, isGranted',
      },
    ],
    test: {
      file: 'src/ops/archive/succession.test.ts',
      name: 'a standby leaves the closed archive to the server that has asked, however long the drain was',
    },
  },
  {
    name: 'successor-asks-while-behind',
    bug: 'a successor asks before it has caught up',
    edits: [
      { file: 'src/ops/archive/takeover.ts', text: 'roundMs < lastRoundMs', replacement: 'roundMs > lastRoundMs' },
    ],
    test: {
      file: 'src/lab/scenarios/archive/acknowledge.long.test.ts',
      name: 'a successor asks only once it has caught up',
    },
  },
  {
    name: 'partly-written-directory-is-replaced',
    bug: 'a directory with newer writes in only some groups is overwritten',
    edits: [{ file: 'src/ops/archive/standby.ts', text: 'logs.some(', replacement: 'logs.every(' }],
    test: {
      file: 'src/lab/scenarios/archive/acknowledge.long.test.ts',
      name: 'a directory that has written without its backup is not replaced',
    },
  },
  {
    name: 'acknowledges-before-image-of-break',
    bug: 'a write behind a break is acknowledged before a restore can reach it',
    edits: [
      {
        file: 'src/ops/archive/writer.ts',
        text: 'restorableSerial: () => (this.isRestorable ?',
        replacement: 'restorableSerial: () => (this.isConnected ?',
      },
      { file: 'src/ops/archive/uploader.ts', text: 'this.isRestorable && !isClosing ?', replacement: '!isClosing ?' },
    ],
    test: {
      file: 'src/lab/scenarios/archive/acknowledge.long.test.ts',
      name: 'no write behind a break is acknowledged before its image is complete',
    },
  },
  {
    name: 'owner-trusts-stray-request',
    bug: 'a replaced owner judges by the first later record, and acknowledges a write outside the chain',
    edits: [
      {
        file: 'src/ops/archive/record-log.ts',
        text: 'await archive.head(await archive.images())',
        replacement: 'await archive.record(later.label)',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/succession.long.test.ts',
      name: 'an owner that stalls does not take a stray request at a pruned number for the end of the chain',
    },
  },
  {
    name: 'successor-trusts-pruned-number',
    bug: 'a stalled successor starts on an old state, beside the running server',
    edits: [
      {
        file: 'src/ops/archive/takeover.ts',
        text: '(await archive.isStray(winner))',
        replacement: '(await archive.isStray(winner)) && winner.number < 0',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/succession.long.test.ts',
      name: 'a new server that stalls does not take a pruned record for the end of the chain',
    },
  },
  {
    name: 'restart-trusts-pruned-number',
    bug: 'a stalled restart continues a chain that another server has pruned',
    edits: [
      {
        file: 'src/ops/archive/connect.ts',
        text: '(await archive.isStray(head))',
        replacement: '((await archive.isStray(head)) && head.number < 0)',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/succession.long.test.ts',
      name: 'a restart that stalls while another server takes over and prunes does not continue the old chain',
    },
  },
  {
    name: 'standby-claims-before-break',
    bug: 'a standby ignores the image of a break, and claims with older data',
    edits: [
      {
        file: 'src/ops/archive/restore.ts',
        text: '(await archive.images()).some(({ number }) => number > replay.last.number)',
        replacement: '(await archive.images()).some(({ number }) => number > head.number)',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/damage.long.test.ts',
      name: 'a standby does not claim with the state from before a break whose image it has listed',
    },
  },
]
