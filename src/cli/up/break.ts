/**
 * `skein up --breakable`: a web page for injecting partitions and crashes into a local cluster. The supervisor serves
 * it, so that it outlives the servers.
 *
 * Guarantees: (1) it affects only the servers and links that this command started; (2) faults heal on request, or
 * `BREAK_FAULT_MS` after the page's last request. Only a killed server stays down until it is restarted.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { readPageFiles } from '../../platform/world/node/index.ts'
import { withWorld } from '../client-session.ts'
import { refuse } from '../exit.ts'
import type { Output } from '../output.ts'
import { openBreakPage, type BreakPage } from './break-page.ts'
import { BREAK_FAULT_MS, BREAK_SPACES, type BreakCommand, type BreakState } from '../../protocol/wire/index.ts'
import { openLinks, type Links } from './break-links.ts'
import { asOwner } from './root-auth.ts'
import type { Supervisor } from '../../ops/node/supervisor/index.ts'

export interface Breakable {
  /** The URL of the fault injection page. Its fragment holds the secret that authorises commands. */
  readonly url: string
  /**
   * Extra flags for a server: they route its peer connections through the fault proxies, and allow the page's origin
   * (CORS).
   */
  optionsOf(name: string): readonly string[]
  /** Attaches the supervisor whose servers the page controls. */
  readonly control: (supervisor: Supervisor) => void
  /** Creates the two demo spaces if needed, and prints the page's URL. */
  announce(directory: string, output: Output): Promise<void>
  readonly close: () => Promise<void>
}

/**
 * Starts the fault injection page and its proxies. Faults heal by themselves `faultMs` after the page's last request.
 */
export async function openBreakable(
  servers: readonly { readonly name: string; readonly address: string }[],
  faultMs: number = BREAK_FAULT_MS,
): Promise<Breakable> {
  const links = await openLinks(servers)
  let supervisor: Supervisor | undefined
  let isReady = false
  let timer: NodeJS.Timeout | undefined

  const stateOf = (running: Supervisor): BreakState => ({
    servers: running.servers.map(({ name, address, state }) => ({ name, address, state })),
    links: links.all,
    isReady,
  })
  /** Restarts the timer that heals all links and resumes paused servers. Called on every request from the page. */
  const renew = (running: Supervisor): void => {
    clearTimeout(timer)
    timer = setTimeout(() => {
      healLinks(links)
      wake(running).catch(() => undefined)
    }, faultMs)
    timer.unref()
  }
  const page: BreakPage = await openBreakPage({
    files: readPageFiles(import.meta.url, 'break') ?? new Map(),
    servers: servers.map(({ address }) => address),
    async execute(command) {
      const running = supervisor ?? refuse('unreachable', 'the servers are starting: try again in a moment')
      renew(running)
      await executeCommand(command, links, running)
      return stateOf(running)
    },
  }).catch(async (error: unknown) => {
    await links.close()
    throw error
  })

  return {
    url: page.url,
    optionsOf: (name) => [links.optionOf(name), `--cors=${page.origins.join(',')}`],
    control(running) {
      supervisor = running
    },
    async announce(directory, output) {
      await withWorld(async (connectAnonymously) => {
        const connect = await asOwner(connectAnonymously, directory)
        await makeSpaces(connect({ endpoints: servers.map(({ address }) => address) }), servers.length)
      })
      isReady = true
      if (output.json) output.object({ event: 'breakable', page: page.url })
      else output.print(`Break it in a browser: ${page.url}`)
    },
    async close() {
      clearTimeout(timer)
      page.close()
      await links.close()
    },
  }
}

async function executeCommand(command: BreakCommand, links: Links, running: Supervisor): Promise<void> {
  switch (command.do) {
    case 'look':
      return
    case 'kill':
    case 'pause':
      await running[command.do](command.server)
      return
    case 'start':
      await start(running, command.server)
      return
    case 'cut':
    case 'slow':
    case 'mend':
      links.set(command.link, command.do === 'mend' ? 'whole' : command.do)
      return
    case 'split': {
      const isInside = (name: string): boolean => command.servers.includes(name)
      for (const { between } of links.all)
        links.set(between, isInside(between[0]) === isInside(between[1]) ? 'whole' : 'cut')
      return
    }
    case 'mend-all':
      healLinks(links)
      await Promise.all(running.servers.map(async ({ name }) => start(running, name)))
      return
    default:
      command satisfies never
      refuse('unimplemented', 'the page knows a command that this supervisor does not: load it again')
  }
}

function healLinks(links: Links): void {
  for (const { between } of links.all) links.set(between, 'whole')
}

async function wake(running: Supervisor): Promise<void> {
  const paused = running.servers.filter(({ state }) => state === 'paused')
  await Promise.all(paused.map(async ({ name }) => running.resume(name)))
}

/** Resumes a paused server, or restarts one that is down. */
async function start(running: Supervisor, name: string): Promise<void> {
  const server = running.servers.find((candidate) => candidate.name === name)
  if (server?.state === 'paused') await running.resume(name)
  else if (server === undefined || server.state === 'down') await running.restart(name)
}

async function makeSpaces(client: Client, replicas: number): Promise<void> {
  for (const [kind, name] of [
    ['strong', BREAK_SPACES.strong],
    ['available', BREAK_SPACES.available],
  ] as const) {
    await client.spaces.create(name, { replicas, kind }).catch((error: unknown) => {
      if (!(error instanceof SkeinError) || error.code !== 'space-exists') throw error
    })
  }
}
