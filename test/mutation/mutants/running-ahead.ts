/** Mutants of the output gate, and of the decision to run ahead of the WAL. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const GATE = 'src/platform/world/output-gate.ts'
const LOG = 'src/storage/wal/log.ts'
const POLICY = 'src/storage/wal/run-ahead.ts'
const RING = 'src/platform/world/node/thread-connection.ts'
const HEADER = 'src/storage/engine/shared-header.ts'
const SLOT = 'src/platform/world/node/write-slot.ts'

const testIn = (file: string) => (name: string) => ({ file, name })
const gate = testIn('src/platform/world/output-gate.test.ts')
const wal = testIn('src/storage/wal/run-ahead.test.ts')
const threads = testIn('src/platform/world/node/thread-connection.test.ts')
const simulated = testIn('test/integration/running-ahead.long.test.ts')
const killed = {
  file: 'src/server/embedded/node/running-ahead.long.test.ts',
  name: 'a process that is killed inside a write has shown nothing that it lacks afterwards',
}
const localRead = simulated('a local read gets the state before the write that runs ahead, without waiting')
const connectionWaits = gate('the writes and the close of a connection that was accepted wait at the gate, in order')

export const RUNNING_AHEAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'ahead-socket-passes',
    bug: 'responses and watch events pass the gate on a socket',
    edits: [
      {
        file: GATE,
        text: 'gate.isShut && inner.honoursTickets !== true',
        replacement: 'gate.isShut && inner.honoursTickets === false',
      },
    ],
    test: simulated('no response, read or watch event shows a write before it is durable'),
  },
  {
    name: 'ahead-ring-passes',
    bug: 'responses and watch events pass the gate in shared memory',
    edits: [
      { file: RING, text: 'Atomics.store(signals, MARK_TICKET, ticket)', replacement: '' },
      { file: RING, text: '!this.#tickets.wakeOnRelease(ticket)', replacement: 'ticket >= 0' },
    ],
    test: killed,
  },
  {
    name: 'ahead-ring-ignores-mark',
    bug: 'a client that is woken for earlier bytes also reads the held ones',
    edits: [{ file: RING, text: 'Math.min(sizeBytes, bytesBeforeMark)', replacement: 'sizeBytes, bytesBeforeMark' }],
    test: threads('a client reads what was written before the gate shut, and the rest once it opens'),
  },
  {
    name: 'ahead-released-by-failed-write',
    bug: 'a short or failed write releases its ticket',
    edits: [{ file: SLOT, text: 'result === numbers[${LENGTH}] && ', replacement: '' }],
    test: {
      file: 'src/platform/world/node/file-thread.test.ts',
      name: 'the thread releases a ticket only after it has written all bytes',
    },
  },
  {
    name: 'ahead-close-passes',
    bug: 'the end of a connection overtakes its held bytes',
    edits: [{ file: GATE, text: 'gate.pass(() => inner[how]())', replacement: 'inner[how]()' }],
    test: connectionWaits,
  },
  {
    name: 'ahead-dial-passes',
    bug: 'a server dials a peer behind the shut gate',
    edits: [
      {
        file: GATE,
        text: 'gate.pass(() => network.dial(address, options, openedGated))',
        replacement: 'network.dial(address, options, openedGated)',
      },
    ],
    test: gate('a dial waits at the gate'),
  },
  {
    name: 'ahead-message-to-peer-passes',
    bug: 'what a server writes to a peer that it has dialled passes the gate',
    edits: [
      {
        file: GATE,
        text: 'if (!dialled.ok) return opened(dialled)',
        replacement: 'if (!dialled.ok || !gate.isShut) return opened(dialled)',
      },
    ],
    test: gate('the writes and the close of a connection that was dialled wait at the gate, in order'),
  },
  {
    name: 'ahead-removal-passes',
    bug: 'a file, such as a blob, is removed because of an entry that is not durable',
    edits: [{ file: GATE, text: 'gate.pass(() => disk.remove(...call))', replacement: 'disk.remove(...call)' }],
    test: gate('every call of the disk waits at the gate'),
  },
  {
    name: 'ahead-log-event-passes',
    bug: 'a server logs what a crash may take back',
    edits: [
      {
        file: GATE,
        text: 'outputGate.pass(() => world.diagnostics.log(...event))',
        replacement: 'world.diagnostics.log(...event)',
      },
    ],
    test: gate('a log event waits at the gate'),
  },
  {
    name: 'ahead-image-passes',
    bug: 'a checkpoint of the memory engine passes the gate',
    edits: [{ file: GATE, text: 'gate.pass(() => disk.replace(...call))', replacement: 'disk.replace(...call)' }],
    test: simulated('a checkpoint of the memory engine waits for the write that runs ahead'),
  },
  {
    name: 'ahead-store-commit-passes',
    bug: 'a checkpoint’s commit passes the gate, so the store may be ahead of the WAL',
    edits: [
      { file: 'src/storage/engine/committer.ts', text: 'world.outputGate.pass(submit)', replacement: 'submit()' },
    ],
    test: simulated('a checkpoint of the layered engine waits for the write that runs ahead'),
  },
  {
    name: 'ahead-status-passes',
    bug: 'a status or an event reaches the host thread through the shut gate',
    edits: [
      {
        file: 'src/server/embedded/node/server-thread.ts',
        text: 'gated.outputGate.pass(() => port.send(message))',
        replacement: 'port.send(message)',
      },
    ],
    test: killed,
  },
  {
    name: 'ahead-local-read-passes',
    bug: 'a local read gets the state that is published behind the gate',
    edits: [{ file: HEADER, text: 'this.#heldTicket === undefined ? 0 : EARLIER', replacement: '0' }],
    test: localRead,
  },
  {
    name: 'ahead-local-read-misses-release',
    bug: 'a local read keeps the earlier state after the write is acknowledged',
    edits: [
      {
        file: HEADER,
        text: '=== this.#sequence && !isReleased)',
        replacement: '=== this.#sequence && (isReleased || !isReleased))',
      },
    ],
    test: localRead,
  },
  {
    name: 'ahead-of-archive',
    bug: 'the archive’s tap takes an append that runs ahead for durable',
    edits: [
      {
        file: 'src/ops/archive/log-tap.ts',
        text: '        done()\n      })\n    })',
        replacement: '        done()\n      })\n    }, true)',
      },
    ],
    test: simulated('a server with an archive does not run ahead'),
  },
  {
    name: 'ahead-with-two-voters',
    bug: 'a server runs ahead although another leader could replace its entries',
    edits: [
      {
        file: 'src/replication/replica/ready.ts',
        text: 'if (world.outputGate === undefined || ',
        replacement: 'if (world.outputGate !== undefined && ready.entries.length > 0) return true\n  if (',
      },
    ],
    test: simulated('no server runs ahead with two voters'),
  },
  {
    name: 'ahead-with-peers',
    bug: 'a sole voter runs ahead beside another server, which its stalled disk would cut off',
    edits: [{ file: 'src/cluster/member/create-member.ts', text: 'directory.known.length === 0', replacement: 'true' }],
    test: simulated('a server that joins during the write gets nothing before it is durable, and ends running ahead'),
  },
  {
    name: 'ahead-takes-others-along',
    bug: 'an append that may not run ahead does so in the batch of one that may',
    edits: [
      {
        file: LOG,
        text: 'items.every((item) => item.mayRunAhead ||',
        replacement: 'items.some((item) => item.mayRunAhead ||',
      },
    ],
    test: wal('a batch runs ahead only if each of its appends may'),
  },
  {
    name: 'ahead-read-does-not-wait',
    bug: 'a read of the log misses the entries that are being written',
    edits: [
      {
        file: LOG,
        text: 'world.outputGate?.isShut === true',
        replacement: 'world.outputGate?.isShut === true && from < 0',
      },
    ],
    test: wal('an append that runs ahead is durable when the gate opens, and a read of it waits for that'),
  },
  {
    name: 'ahead-of-growth',
    bug: 'a write that grows the file runs ahead',
    edits: [
      {
        file: LOG,
        text: ' && this.writer.fits(segment, sizeBytes, batch.isSmall)',
        replacement: ' && segment.number > 0',
      },
    ],
    test: wal('a large batch does not run ahead, nor one that grows the file'),
  },
  {
    name: 'ahead-of-slow-disk',
    bug: 'a slow disk keeps holding all output',
    edits: [{ file: POLICY, text: 'tookMs > SLOW_WRITE_MS', replacement: 'tookMs > 1_000 * SLOW_WRITE_MS' }],
    test: wal('one slow write switches running ahead off, until the disk has been fast again'),
  },
  {
    name: 'ahead-opened-by-compaction',
    bug: 'on a full disk, the write of a compaction opens the gate',
    edits: [
      {
        file: POLICY,
        text: '    if (sizeBytes > MAX_BATCH_BYTES) return\n',
        replacement:
          '    if (sizeBytes > MAX_BATCH_BYTES) return\n    if (this.#gate.isShut && this.#fastWrites === 0) this.end()\n',
      },
    ],
    test: wal('the gate stays shut on a full disk, also after a compaction is written, until the retry succeeds'),
  },
  {
    name: 'ahead-reserve-behind-gate',
    bug: 'the reserve waits at the gate that only its removal can open',
    edits: [
      {
        file: 'src/cluster/member/storage/storage.ts',
        text: 'ReserveFile(withUngatedDisk(world),',
        replacement: 'ReserveFile(world,',
      },
    ],
    test: simulated('if a copy-on-write disk fills up under the write, the reserve makes room for it'),
  },
  {
    name: 'ahead-truncates-closed-ring',
    bug: 'the last bytes of a closed connection get the ticket of a later write, and are dropped',
    edits: [{ file: RING, text: " && this.#state.type !== 'flushing' ?", replacement: ' ?' }],
    test: threads('a closed connection delivers all its bytes, although the gate shuts while it flushes'),
  },
  {
    name: 'ahead-of-keep-alives',
    bug: 'a write that hangs holds the responses to keep-alives, so locks are lost and jobs run twice',
    edits: [{ file: 'src/replication/replica/facade.ts', text: 'leases.count > 0', replacement: 'leases.count < 0' }],
    test: simulated('a lock and a running job outlast a write that hangs for longer than their leases'),
  },
  {
    name: 'ahead-on-copy-on-write',
    bug: 'a server runs ahead on a file system that may refuse the write, and then has to stop',
    edits: [
      {
        file: 'src/cluster/member/storage/storage.ts',
        text: 'logSpace?.overwritesInPlace !== true',
        replacement: 'logSpace === undefined',
      },
    ],
    test: simulated('a server does not run ahead on a file system that may copy on write'),
  },
  {
    name: 'ahead-silent-on-full-disk',
    bug: 'a server whose disk refuses an applied entry stays silent without a limit',
    edits: [{ file: POLICY, text: '>= MAX_REFUSED_MS', replacement: '>= 1_000 * MAX_REFUSED_MS' }],
    test: wal('the server stops if the disk refuses a batch that ran ahead for seconds'),
  },
]
