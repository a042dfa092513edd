/** Tells a queue from a mistyped name, although an empty queue may have no keys. */
import { codecs, type Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { commandLine } from '../command-name.ts'
import { refuse } from '../exit.ts'
import type { Output } from '../output.ts'

/** How long to search the key history for past jobs. */
const HISTORY_MS = 1_000

export async function hasUnnamedQueue(client: Client): Promise<boolean> {
  const { waiting, active, delayed, dead } = await client.queue('', codecs.bytes).counts()
  return waiting + active + delayed + dead > 0
}

/**
 * Rejects an unknown queue name. An empty queue may have no keys, so the key history is searched too. If the history is
 * compacted, only warns.
 */
export async function checkName(client: Client, name: string, output: Output, hint?: string): Promise<void> {
  const prefix = `${name}/`
  if ((await client.range({ prefix, limit: 1, keysOnly: true, withoutCount: true })).kvs.length > 0) return
  const watch = client.watch({ prefix, startRevision: 1, signal: AbortSignal.timeout(HISTORY_MS) })
  try {
    for await (const { events } of watch) if (events.length > 0) return
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    if (error.code === 'compacted')
      return output.progress(`Either all jobs of the queue ${name} are done, or there is no such queue.`)
    if (error.code !== 'cancelled') throw error
  } finally {
    watch.close()
  }
  const toList = `${commandLine('queue list')} has the names. A queue of skein/bullmq is named bull:NAME.`
  refuse('not-found', `there is no queue ${name}`, hint ?? toList)
}
