/** Process faults: crashes, graceful stops, pauses, slow CPUs, and restarts with other settings or addresses. */
import type { FaultParams } from './fault.ts'
import { FLAG, integerFrom, listOf, numberFrom, TARGET, TARGETS } from './param-validation.ts'
import { DONE, type KindOf, resolve, resolveAll, withTarget, undoAll } from './kind.ts'

type Kinds = 'crash' | 'crash-in-recovery' | 'stop' | 'pause' | 'slow-processor' | 'reconfigure' | 'move'

/** Approximate duration of a server's crash recovery on a healthy disk. */
const RECOVERY_MS = 12

export const PROCESS_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  crash: {
    weight: 3,
    relativeDuration: 1.5,
    fields: { targets: TARGETS, keepWrites: FLAG, silent: FLAG },
    draw: (chance) => ({
      targets: chance.targets(),
      keepWrites: chance.fraction() < 0.3,
      silent: chance.fraction() < 0.3,
    }),
    inject(stage, { targets, ...how }) {
      const servers = resolveAll(stage, targets)
      if (servers.length === 0) return undefined
      for (const server of servers) server.crash(how)
      return undoAll(servers.map((server) => () => server.start()))
    },
  },
  'crash-in-recovery': {
    weight: 1,
    relativeDuration: 0.5,
    fields: { target: TARGET, keepWrites: FLAG, afterMs: listOf(numberFrom(0, 60_000)) },
    draw: (chance) => ({
      target: chance.target(),
      keepWrites: chance.fraction() < 0.5,
      afterMs: Array.from({ length: 1 + chance.integer(4) }, () => chance.fraction() * RECOVERY_MS),
    }),
    inject: (stage, { target, keepWrites, afterMs }) =>
      withTarget(stage, target, (server) => {
        const { simulation } = stage
        let isOver = false
        const again = (at: number): void => {
          // Only the first crash may keep unsynced writes, so the second can lose data that recovery has already read.
          server.crash({ keepWrites: keepWrites && at === 0, silent: false })
          const nextMs = afterMs[at]
          if (nextMs === undefined) return
          server.start()
          simulation.at(simulation.nowMs + nextMs, () => {
            if (!isOver) again(at + 1)
          })
        }
        again(0)
        return () => {
          isOver = true
          server.start()
        }
      }),
  },
  stop: {
    weight: 1,
    relativeDuration: 1.5,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) =>
      withTarget(stage, target, (server) => {
        server.stop()
        return () => server.start()
      }),
  },
  pause: {
    weight: 1.5,
    relativeDuration: 1.5,
    fields: { targets: TARGETS },
    draw: (chance) => ({ targets: chance.targets() }),
    inject(stage, { targets }) {
      const running = resolveAll(stage, targets).filter(({ up }) => up)
      return running.length === 0 ? undefined : undoAll(running.map(({ process }) => process.pause()))
    },
  },
  'slow-processor': {
    weight: 0.7,
    relativeDuration: 3,
    fields: { target: TARGET, turnMs: numberFrom(0, 60_000) },
    draw: (chance) => ({ target: chance.target(), turnMs: 0.01 + chance.fraction() ** 3 * 2 }),
    inject: (stage, { target, turnMs }) => withTarget(stage, target, ({ process }) => process.slow(turnMs)),
  },
  reconfigure: {
    weight: 0.5,
    relativeDuration: 4,
    fields: {
      target: TARGET,
      electionTimeout: numberFrom(0.1, 10),
      keepEntries: integerFrom(0, 1e9),
      segmentBytes: integerFrom(4_096, 2 ** 32),
    },
    draw: (chance) => ({
      target: chance.target(),
      electionTimeout: chance.one([0.5, 0.8, 1.5, 3]),
      keepEntries: chance.one([0, 16, 256]),
      segmentBytes: chance.one([16_384, 262_144]),
    }),
    inject(stage, { target, electionTimeout, keepEntries, segmentBytes }) {
      const server = resolve(stage, target)
      const undo = server?.configure?.(({ electionTimeoutMs = 1_000, tuning }) => ({
        electionTimeoutMs: Math.max(50, electionTimeoutMs * electionTimeout),
        tuning: { ...tuning, keepEntries, segmentBytes },
      }))
      if (server === undefined || undo === undefined) return undefined
      const restart = (): void => {
        if (server.running === undefined) return
        server.stop()
        server.start()
      }
      restart()
      return () => {
        undo()
        restart()
      }
    },
  },
  move: {
    weight: 0,
    relativeDuration: 0,
    fields: { targets: TARGETS, downMs: numberFrom(0, 60_000) },
    draw: (chance) => ({ targets: chance.targets(), downMs: chance.fraction() ** 2 * 1_000 }),
    inject(stage, { targets, downMs }) {
      const { simulation } = stage
      // A server that has not started yet has no identity on disk.
      const servers = resolveAll(stage, targets).filter(({ running, removed }) => running !== undefined && !removed)
      if (servers.length === 0) return undefined
      for (const server of servers) server.crash({ keepWrites: true, silent: false })
      for (const { member } of servers) member?.move()
      simulation.at(simulation.nowMs + downMs, () => {
        for (const server of servers) server.start()
      })
      return DONE
    },
  },
}
