/**
 * `skein demo`, `demo grow`, `demo cap` and `demo wide` kill, add or cut off servers while the cluster works, and show
 * that no acknowledged write is lost. `demo train` does the same with two phones. Each sentence is printed only after
 * the command has checked it, and a failed check ends the command with an error. The temporary data is deleted at the
 * end, also if the command is interrupted.
 */
import { join } from 'node:path'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import type { Connect } from '../client-session.ts'
import { withWorld } from '../client-session.ts'
import type { ClusterDirectory } from '../up/cluster-directory.ts'
import { openClusterDirectory } from '../up/cluster-directory.ts'
import { tellGrowth } from './demo-grow.ts'
import type { DemoServers } from './demo-servers.ts'
import { createDemoServers } from './demo-servers.ts'
import type { Teller } from './demo-story.ts'
import { tellStory } from './demo-story.ts'
import { QUOTA_BYTES, tellWide } from './demo-wide.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { table } from '../table.ts'
import { temporaryDirectory } from '../temporary.ts'
import { listenForStop } from '../until-stopped.ts'
import { wrap } from '../wrap.ts'

type Story = {
  /** How many servers there are at the beginning. */
  readonly servers: number
  /** Further options of each server. */
  readonly more: readonly string[]
  readonly tell: (servers: DemoServers, connect: Connect, teller: Teller, stage: Stage) => Promise<void>
}
type Stage = {
  readonly directory: string
  /** What a story has opened beside its servers. These functions are called at the end. */
  readonly ends: (() => Promise<void>)[]
  /** Whether somebody may be looking, so that a story can leave the acting to that person. */
  readonly isWatched: boolean
  /** The story has told everything, and goes on until somebody ends it. */
  isOpen: boolean
}

const LOSSES: Story = {
  servers: 5,
  more: [],
  tell: async (servers, connect, teller) => tellStory(await servers.begin(5), connect, teller),
}
const GROWTH: Story = { servers: 3, more: ['--replace-after=3s'], tell: tellGrowth }
const PARTITION: Story = {
  servers: 5,
  more: [],
  async tell(_servers, connect, teller, { directory, ends }) {
    // Only this story needs the lab, for a network that can be cut. Loading its code would slow down all other
    // commands.
    const { tellPartition } = await import('./demo-cap.ts')
    await tellPartition(join(directory, 'servers'), connect, teller, (story) => void ends.push(() => story.close()))
  },
}
const WIDE: Story = { servers: 6, more: [`--quota-bytes=${QUOTA_BYTES}`], tell: tellWide }
const TRAIN: Story = {
  servers: 3,
  more: [],
  async tell(servers, connect, teller, stage) {
    // Devices have code of their own, which no other command needs.
    const { tellTrain } = await import('./demo-train.ts')
    await tellTrain(await servers.begin(3), connect, teller, stage)
  },
}
const STORIES: ReadonlyMap<string, Story> = new Map([
  ['', LOSSES],
  ['grow', GROWTH],
  ['cap', PARTITION],
  ['wide', WIDE],
  ['train', TRAIN],
])
const INTERRUPTED = 130
/** Sentences are as wide as a terminal, but never wider than this. */
const WIDTH = 80

export async function demo(parsed: Parsed, output: Output): Promise<number> {
  const story =
    STORIES.get(parsed.positionals.join(' ')) ?? usage(`usage: ${commandName()} demo [grow | cap | wide | train]`)
  const signals = listenForStop()
  const { path: directory, remove } = temporaryDirectory('skein-demo-')
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const stage: Stage = { directory, ends: [], isWatched: output.terminal && !output.json, isOpen: false }
  const running: { servers?: DemoServers; cluster?: ClusterDirectory } = {}
  try {
    const cluster = await openClusterDirectory(world, directory, { servers: story.servers, port: undefined })
    running.cluster = cluster
    await cluster.save()
    const servers = createDemoServers(cluster, directory, story.more, output)
    running.servers = servers
    const told = withWorld(async (connect) => {
      await perform(async (teller) => story.tell(servers, connect, teller, stage), output)
      return EXIT.ok
    })
    const interrupted = signals.asked.then((why) => {
      output.progress(`skein: stopping (${why})`)
      return stage.isOpen ? EXIT.ok : INTERRUPTED
    })
    // Ctrl-C also ends the servers, and the story may fail for that before this process sees the signal. Once all
    // servers have ended, the signal has been seen as well.
    const failed = told.catch(async (error: unknown) => {
      await running.servers?.stop()
      throw error
    })
    failed.catch(() => undefined)
    return await Promise.race([failed, interrupted])
  } finally {
    await running.servers?.stop()
    for (const end of stage.ends) await end()
    running.cluster?.release()
    world.stop()
    remove()
    signals.release()
  }
}

async function perform(tell: (teller: Teller) => Promise<void>, output: Output): Promise<void> {
  const began = performance.now()
  const indent = '   '
  const width = Math.min(WIDTH, output.columns ?? WIDTH) - indent.length
  let step = 0
  await tell({
    chapter(title) {
      step++
      if (!output.json) output.print(`${step}. ${title}`)
    },
    tell(sentence, facts) {
      if (output.json) output.object({ step, ...facts, told: sentence })
      else for (const line of wrap(sentence, width)) output.print(indent + line)
    },
    show(columns, rows) {
      if (!output.json)
        for (const line of table({ ...output, columns: width }, columns, rows)) output.print(indent + line)
    },
  })
  const seconds = (performance.now() - began) / 1000
  if (output.json) output.object({ event: 'done', seconds: Number(seconds.toFixed(1)) })
  else output.print(`All of it was checked, in ${seconds.toFixed(1)} s.`)
}
