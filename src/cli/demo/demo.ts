/**
 * `skein demo`: kills, adds or partitions servers, and shows that no acknowledged write is lost. Each statement is
 * verified before it is printed, and a failed check is an error. Temporary data is deleted on exit, even after an
 * interrupt.
 */
import { join } from 'node:path'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { withWorld, type Connect } from '../client-session.ts'
import { openClusterDirectory, type ClusterDirectory } from '../../ops/node/supervisor/index.ts'
import { runGrowthDemo } from './demo-grow.ts'
import { createDemoServers, type DemoServers } from './demo-servers.ts'
import { runFailoverDemo, type Narrator } from './demo-failover.ts'
import { QUOTA_BYTES, runShardedDemo } from './demo-sharded.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { table } from '../table.ts'
import { listenForStop, temporaryDirectory } from '../../ops/node/index.ts'
import { wrap } from '../wrap.ts'

type Demo = {
  /** The initial number of servers. */
  readonly servers: number
  /** Extra command-line flags for each server. */
  readonly extraArgs: readonly string[]
  readonly run: (servers: DemoServers, connect: Connect, narrator: Narrator, stage: Stage) => Promise<void>
}
type Stage = {
  readonly directory: string
  /** Cleanup functions for whatever a demo opens besides its servers. */
  readonly cleanups: (() => Promise<void>)[]
  /** True on a terminal, where a demo may be interactive. */
  readonly isInteractive: boolean
  /** True once an interactive demo is only waiting for Ctrl-C. */
  isOpen: boolean
}

const FAILOVER: Demo = {
  servers: 5,
  extraArgs: [],
  run: async (servers, connect, narrator) => runFailoverDemo(await servers.begin(5), connect, narrator),
}
const GROWTH: Demo = { servers: 3, extraArgs: ['--replace-after=3s'], run: runGrowthDemo }
const PARTITION: Demo = {
  servers: 5,
  extraArgs: [],
  async run(_servers, connect, narrator, { directory, cleanups }) {
    // Imported lazily: only this demo needs the test lab's network partition proxies, which would slow other commands'
    // start.
    const { runPartitionDemo } = await import('./demo-cap.ts')
    await runPartitionDemo(
      join(directory, 'servers'),
      connect,
      narrator,
      (selected) => void cleanups.push(() => selected.close()),
    )
  },
}
const SHARDED: Demo = { servers: 6, extraArgs: [`--quota-bytes=${QUOTA_BYTES}`], run: runShardedDemo }
const TRAIN: Demo = {
  servers: 3,
  extraArgs: [],
  async run(servers, connect, narrator, stage) {
    // Imported lazily: no other command needs the offline client.
    const { runTrainDemo } = await import('./demo-train.ts')
    await runTrainDemo(await servers.begin(3), connect, narrator, stage)
  },
}
const MARS: Demo = {
  servers: 1,
  extraArgs: [],
  run: async (_servers, connect, narrator, stage) =>
    (await import('./demo-mars.ts')).runMarsDemo(connect, narrator, stage),
}
const DEMOS: ReadonlyMap<string, Demo> = new Map([
  ['', FAILOVER],
  ['grow', GROWTH],
  ['cap', PARTITION],
  ['wide', SHARDED],
  ['train', TRAIN],
  ['mars', MARS],
])
const INTERRUPTED = 130
/** The maximum line width of the demo's output, in columns. */
const WIDTH = 80

export async function demo(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.join(' ') === 'scale') {
    // Imported lazily: it loads the simulator, and starts no process.
    await runNarrated((await import('./demo-scale.ts')).runScaleDemo, output)
    return EXIT.ok
  }
  const selected =
    DEMOS.get(parsed.positionals.join(' ')) ??
    usage(`usage: ${commandName()} demo [grow | cap | wide | train | mars | scale]`)
  const signals = listenForStop()
  const { path: directory, remove } = temporaryDirectory('skein-demo-')
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const stage: Stage = { directory, cleanups: [], isInteractive: output.terminal && !output.json, isOpen: false }
  const running: { servers?: DemoServers; cluster?: ClusterDirectory } = {}
  try {
    const cluster = await openClusterDirectory(world, directory, { servers: selected.servers, port: undefined })
    running.cluster = cluster
    await cluster.save()
    const servers = createDemoServers(cluster, directory, selected.extraArgs, output)
    running.servers = servers
    const finished = withWorld(async (connect) => {
      await runNarrated(async (narrator) => selected.run(servers, connect, narrator, stage), output)
      return EXIT.ok
    })
    const interrupted = signals.requested.then((reason) => {
      output.progress(`skein: stopping (${reason})`)
      return stage.isOpen ? EXIT.ok : INTERRUPTED
    })
    // Ctrl-C also kills the child servers, so the demo may fail before this process sees SIGINT. Waiting for the
    // servers to stop gives SIGINT time to arrive, so that the exit counts as an interrupt.
    const failed = finished.catch(async (error: unknown) => {
      await running.servers?.stop()
      throw error
    })
    failed.catch(() => undefined)
    return await Promise.race([failed, interrupted])
  } finally {
    await running.servers?.stop()
    for (const cleanup of stage.cleanups) await cleanup()
    running.cluster?.release()
    world.stop()
    remove()
    signals.release()
  }
}

async function runNarrated(script: (narrator: Narrator) => Promise<void>, output: Output): Promise<void> {
  const startedMs = performance.now()
  const indent = '   '
  const width = Math.min(WIDTH, output.columns ?? WIDTH) - indent.length
  let step = 0
  await script({
    chapter(title) {
      step++
      if (!output.json) output.print(`${step}. ${title}`)
    },
    narrate(text, facts) {
      if (output.json) output.object({ step, ...facts, told: text })
      else for (const line of wrap(text, width)) output.print(indent + line)
    },
    show(columns, rows) {
      if (!output.json)
        for (const line of table({ ...output, columns: width }, columns, rows)) output.print(indent + line)
    },
  })
  const seconds = (performance.now() - startedMs) / 1000
  if (output.json) output.object({ event: 'done', seconds: Number(seconds.toFixed(1)) })
  else output.print(`All of it was checked, in ${seconds.toFixed(1)} s.`)
}
