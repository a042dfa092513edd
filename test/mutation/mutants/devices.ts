/** Mutants in offline clients' writes, mostly killed by random histories of clients and replicas. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const HISTORIES = {
  test: {
    file: 'src/client/offline/device.long.test.ts',
    name: 'writes apply exactly once despite message loss',
  },
} as const

const LOSSES = {
  test: {
    file: 'src/client/offline/disk-loss.long.test.ts',
    name: 'the client resends writes lost with a disk, unless they were reported as replicated',
  },
} as const

export const DEVICE_MUTANTS: readonly Mutant[] = [
  {
    name: 'device-late-attempt',
    bug: 'a replica accepts an attempt that it rejected before, although the device has since sent the writes elsewhere',
    edits: [
      {
        file: 'src/replication/crdt/offline-clients.ts',
        text: 'batch.door === door && batch.attempt > (fenced.get(latin1(batch.device)) ?? 0)',
        replacement: 'batch.door === door',
      },
    ],
    test: {
      file: 'src/replication/crdt/offline-clients.test.ts',
      name: 'a rejected attempt stays fenced, and a later attempt is accepted',
    },
  },
  {
    name: 'device-replaces-unseen',
    bug: 'a device’s write replaces all values of the replica, including those that the device has not observed',
    edits: [
      {
        file: 'src/replication/crdt/offline-clients.ts',
        text: 'const withContext = { ...operation, seen: [...seen, ...ownSeen] }',
        replacement: 'const withContext = { ...operation, unseen: [...seen, ...ownSeen] }',
      },
    ],
    ...HISTORIES,
  },
  {
    name: 'device-asks-anybody',
    bug: 'an unanswered batch goes to the next server that the device reaches',
    edits: [
      {
        file: 'src/client/offline/push.ts',
        text: '      target = { life, server, door }\n',
        replacement:
          '      target = { life, server, door }\n      if (state.batch !== undefined) state.batch = { ...state.batch, ...target }\n',
      },
    ],
    ...HISTORIES,
  },
  {
    name: 'device-taken-write-vanishes',
    bug: 'a write disappears from the device when a server accepts it, and reappears with the next pull',
    edits: [
      {
        file: 'src/client/offline/push-responses.ts',
        text: 'return state.cache.includes(name) ? confirmWrite(',
        replacement: "return name !== '' ? confirmWrite(",
      },
    ],
    test: {
      file: 'src/client/offline/push-responses.test.ts',
      name: 'an accepted write stays visible until cached, and later writes refer to its dot',
    },
  },
  {
    name: 'device-batch-lost-unasked',
    bug: 'a restarted replica decides a batch’s outcome alone, although its log may have lost the batch and others may have it',
    edits: [
      {
        file: 'src/replication/crdt/offline-clients.ts',
        text: 'if (batch.door !== door) return catchUpAndApply()',
        replacement: 'if (batch.door !== door) return applyOnce(batch, true, done)',
      },
    ],
    ...LOSSES,
  },
  {
    name: 'device-forgets-too-early',
    bug: 'a device forgets a write that it has read back, although only one replica has it',
    edits: [
      {
        file: 'src/client/offline/retained-writes.ts',
        text: 'if (isAlone) keep(',
        replacement: 'if (isAlone && id === 0) keep(',
      },
    ],
    ...LOSSES,
  },
  {
    name: 'device-forgets-own-write',
    bug: 'after a disk is lost, a device resends a value that its next one replaced, and both remain',
    edits: [
      {
        file: 'src/client/offline/push-responses.ts',
        text: '      if (response.known < lastAcceptedBatch(batch)) resendLost(',
        replacement:
          '      for (const name of response.lacking) dropLostDependency(state, name, records)\n      if (response.known < lastAcceptedBatch(batch)) resendLost(',
      },
    ],
    test: {
      file: 'src/client/offline/push-responses.test.ts',
      name: 'writes that all replicas lost with a disk are resent',
    },
  },
  {
    name: 'device-decided-elsewhere',
    bug: 'a server answers for the addressed one, which may still accept the batch',
    edits: [
      {
        file: 'src/api/etcd/offline-push.ts',
        text: 'if (!isHere && server !== 0n && replica.hasReplicaOn(memberId(server)))',
        replacement: 'if (!isHere && server !== 0n && replica.hasReplicaOn(memberId(server)) && life === 0n)',
      },
    ],
    test: {
      file: 'test/integration/devices.long.test.ts',
      name: 'a batch is taken by the server that it names, whichever one passes it on',
    },
  },
  {
    name: 'device-noted-later',
    bug: 'a device’s batch number is recorded in a later log entry than its writes',
    edits: [
      {
        file: 'src/replication/crdt/offline-clients.ts',
        text: '        return applied.changes\n',
        replacement:
          '        writes.add({ sizeBytes: 256, make: () => applied.changes.slice(-1), done() {} })\n        return applied.changes.slice(0, -1)\n',
      },
    ],
    ...HISTORIES,
  },
  {
    name: 'device-vector-apart',
    bug: 'a device stores what it has seen before the values that belong to it',
    edits: [
      {
        file: 'src/client/offline/pull.ts',
        text: '    if (seen.length > 0 || isReset) stage.seen(records, state.cache.seen)\n',
        replacement:
          '    const apart: Records = new Map()\n    stage.seen(apart, state.cache.seen)\n    commit(state, apart)\n',
      },
    ],
    test: {
      file: 'src/client/offline/push-responses.test.ts',
      name: 'values and the version vector are stored atomically',
    },
  },
  {
    name: 'device-batch-grows',
    bug: 'a new write joins a batch that was already sent',
    edits: [
      {
        file: 'src/client/offline/batches.ts',
        text: 'const sent = ids.flatMap((id) => state.writes.get(id) ?? [])',
        replacement: 'const sent = Array.from(state.writes.values()).filter(({ name }) => name === undefined)',
      },
    ],
    ...HISTORIES,
  },
  {
    name: 'device-number-not-stored',
    bug: 'a device keeps its id after its store has failed, so batch numbers are reused',
    edits: [
      {
        file: 'src/client/offline/client-ids.ts',
        text: 'toBase64(bytes.map((byte) => byte ^ 0xff))',
        replacement: 'toBase64(bytes)',
      },
    ],
    test: {
      file: 'src/client/offline/push-responses.test.ts',
      name: 'after a store failure, new writes use the fallback id and stored ones are held back',
    },
  },
  {
    name: 'device-store-not-in-order',
    bug: 'a slow store saves newer data although it has not saved earlier data',
    edits: [
      {
        file: 'src/client/offline/device.ts',
        text: 'store: withCommitQueue(environment.store)',
        replacement: 'store: environment.store',
      },
    ],
    test: { file: 'src/client/offline/device.long.test.ts', name: 'slow commits cause no duplicates or lost writes' },
  },
  {
    name: 'device-trusts-any-json',
    bug: 'a proxy’s JSON counts as the acceptance of a batch',
    edits: [
      {
        file: 'src/client/offline/http-remote.ts',
        text: 'if (!hasAllResults(parsed, request)) return undefined',
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/offline/open.test.ts',
      name: 'a write stays unsent until a server gives its result, and `trouble` says why',
    },
  },
  {
    name: 'device-trusts-any-token',
    bug: 'an error page stays the token, because no server gets to reject it',
    edits: [{ file: 'src/client/offline/http-remote.ts', text: '!isProven || ', replacement: '' }],
    test: {
      file: 'src/client/offline/open.test.ts',
      name: 'a token that no server has accepted is replaced after any failure',
    },
  },
  {
    name: 'device-trusts-restore',
    bug: 'a device erases the values that a restored space lacks',
    edits: [
      {
        file: 'src/client/offline/pull.ts',
        text: 'applyUpdate(state.cache.cells, [], true)',
        replacement: 'applyUpdate(new Map(), [], true)',
      },
    ],
    test: {
      file: 'src/client/offline/lost-values.test.ts',
      name: 'values written since a backup are returned across restarts, and can be written again',
    },
  },
]
