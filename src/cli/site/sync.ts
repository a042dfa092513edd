/** `skein site sync`: runs the agent of one end of a link. */
import { existsSync, realpathSync, statSync } from 'node:fs'
import { join, sep } from 'node:path'
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { isInvalidKey, type Target } from '../../ops/backup/index.ts'
import { temporaryAt } from '../../ops/node/index.ts'
import { openTarget } from '../../ops/node/targets/index.ts'
import { listenForStop } from '../../ops/node/index.ts'
import { createLinkCipher, linkIdOf, markerOf, peerOf, readLink } from '../../ops/node/sites/index.ts'
import { MAX_BUNDLE_BYTES, openAgent, type Agent } from '../../ops/sites/index.ts'
import { parseAddress, type World } from '../../platform/world/index.ts'
import { variable } from '../../platform/world/node/index.ts'
import { isBucket } from '../backup/s3-settings.ts'
import { storageAt } from '../backup/targets.ts'
import { withClient } from '../client-session.ts'
import { durationMs } from '../duration.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { printable } from '../printable.ts'
import { freeBuffersEarly } from '../server/garbage.ts'
import { argumentsOf, required, withLock } from './directory.ts'
import { serveMetrics } from './metrics.ts'
import { printStatus, STATUS_FILE, type SavedStatus } from './status.ts'
import { DEFAULT_EVERY } from './defaults.ts'

const STATUS_REFRESH_MS = 10_000
/** The agent reports a failed visit to the carrier, and tries again at the next. */
const RETRY_FOR_MS = 30_000
const MIN_EVERY_MS = 100
const MAX_EVERY_MS = 7 * 86_400_000

export async function sync(parsed: Parsed, output: Output): Promise<number> {
  freeBuffersEarly()
  argumentsOf(parsed)
  const directory = required(parsed, 'dir', 'DIR')
  const everyMs = everyMsOf(parsed.text('every') ?? DEFAULT_EVERY)
  const listen = parsed.text('listen')
  const address = listen === undefined ? undefined : parseAddress(listen)
  if (listen !== undefined && address === undefined) usage(`--listen takes HOST:PORT, not ${JSON.stringify(listen)}`)
  const via = required(parsed, 'via', 'PLACE')
  const openCarrier = carrierAt(via, parsed, output)
  const link = readLink(directory)
  if (!isBucket(via) && isWithin(directory, via))
    usage('--dir holds the key and unencrypted data, so it must be outside the carrier that --via names')
  const log = (line: string): void =>
    output.json ? output.object({ event: 'notice', message: line }) : output.progress(`skein site: ${printable(line)}`)
  return withClient(parsed, (client, { world }) =>
    withLock(world, directory, async () => {
      const store = openTarget(world, directory, { temporaryAt })
      await store.removeUnfinished?.((name) => ['./ledger', './writer', `./${STATUS_FILE}`].includes(name), ['.'])
      const agent = await openAgent({
        world,
        store,
        carrier: openCarrier(world),
        outgoing: `${linkIdOf(link)}/${link.self}`,
        incoming: `${linkIdOf(link)}/${peerOf(link)}`,
        isQueue: parsed.flag('queue'),
        cipher: createLinkCipher(link),
        marker: markerOf(link),
        exchange: () => client.space(link.space, { kind: 'available' }).exchange(),
        spaceBytes: () => sizeOf(client, link.space),
        everyMs,
        log,
        isFatal: (error) => needsRestart(error, isBucket(via) && hasKeyInEnvironment(parsed)),
      })
      const saveStatus = statusSaver(store, agent, parsed.flag('once') ? undefined : everyMs)
      const metrics = address && (await serveMetrics(address, link, agent))
      try {
        if (parsed.flag('full')) await agent.resendAll()
        if (parsed.flag('once')) {
          const errors = await agent.visit()
          await saveStatus()
          if (errors.length > 0) throw errors[0]
          printStatus(link, agent.status(), output)
          const { refusedTotal, waiting } = agent.status()
          return refusedTotal > 0 || waiting > 0 ? EXIT.refused : EXIT.ok
        }
        if (output.json) output.object({ event: 'ready', space: link.space, peer: peerOf(link), metrics: metrics?.url })
        else output.print(`syncing ${link.space} with ${peerOf(link)}${metrics ? `; metrics at ${metrics.url}` : ''}`)
        return await untilStopped(agent, saveStatus)
      } finally {
        agent.close()
        metrics?.close()
      }
    }),
  )
}

const hasKeyInEnvironment = (parsed: Parsed): boolean =>
  parsed.text('access-key-file') === undefined && variable('AWS_ACCESS_KEY_ID') !== undefined

/** A key in a file is read again. A password or a key in the environment changes only if the supervisor restarts us. */
function needsRestart(error: unknown, isKeyFixed: boolean): boolean {
  if (!(error instanceof SkeinError)) return false
  return error.code === 'authentication-failed' || (isKeyFixed && isInvalidKey(error))
}

function isWithin(inner: string, outer: string): boolean {
  const prefixOf = (path: string): string => join(realpathSync(path), sep)
  return existsSync(outer) && prefixOf(inner).startsWith(prefixOf(outer))
}

function everyMsOf(text: string): number {
  const ms = durationMs(text)
  if (ms !== undefined && ms >= MIN_EVERY_MS && ms <= MAX_EVERY_MS) return ms
  return usage(`--every takes a duration from 100ms to 168h, such as 30s, not ${JSON.stringify(text)}`)
}

function carrierAt(location: string, parsed: Parsed, output: Output): (world: World) => Target {
  // Bundles are encrypted, and the program that carries them may run as another user.
  const open = storageAt(location, parsed, output, {
    maxFileBytes: MAX_BUNDLE_BYTES,
    fileMode: 0o666,
    retryForMs: RETRY_FOR_MS,
  })
  if (isBucket(location)) return open
  // Creating the directory would put the bundles where an unplugged medium was mounted.
  const requireDirectory = (): void => {
    if (statSync(location, { throwIfNoEntry: false })?.isDirectory() !== true)
      refuse('not-found', `the carrier ${location} is not there`, 'Mount or create that directory.')
  }
  return (world) => {
    const target = open(world)
    return {
      ...target,
      async list(prefix, range) {
        requireDirectory()
        return target.list(prefix, range)
      },
      async put(name, bytes) {
        requireDirectory()
        return target.put(name, bytes)
      },
    }
  }
}

async function sizeOf(client: Client, space: string): Promise<number> {
  const spaces = await client.spaces.list({ serializable: true })
  return spaces.find(({ name }) => name === space)?.sizeBytes ?? Number.POSITIVE_INFINITY
}

/** Returns a function that writes the file for `skein site status`, if the status has changed or is getting old. */
function statusSaver(store: Target, agent: Agent, everyMs: number | undefined): () => Promise<void> {
  let last = { text: '', savedMs: 0 }
  return async () => {
    const status = agent.status()
    const text = JSON.stringify(status)
    const savedMs = Date.now()
    if (text === last.text && Math.abs(savedMs - last.savedMs) < STATUS_REFRESH_MS) return
    const saved: SavedStatus = { ...status, savedMs, everyMs }
    await store.put(STATUS_FILE, utf8(JSON.stringify(saved)))
    last = { text, savedMs }
  }
}

async function untilStopped(agent: Agent, afterVisit: () => Promise<void>): Promise<number> {
  const signals = listenForStop()
  void signals.requested.then(() => {
    // A second signal ends the process, even if the carrier hangs.
    signals.release()
    return agent.close()
  })
  try {
    await agent.run(afterVisit)
    return EXIT.ok
  } finally {
    signals.release()
  }
}
