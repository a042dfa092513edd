/** Tests the commands of the `skein up --breakable` page with a fake supervisor. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerState } from '../../ops/health/index.ts'
import { BREAK_PATH, type BreakResponse, type BreakState } from '../../protocol/wire/index.ts'
import { openBreakable } from './break.ts'
import type { Supervisor } from '../../ops/node/supervisor/supervisor.ts'

const SERVERS = ['S1', 'S2', 'S3'].map((name, i) => ({ name, address: `127.0.0.1:${i + 1}` }))

function createSupervisor(onResume: () => void = () => {}): Supervisor {
  const states = new Map<string, ServerState>(SERVERS.map(({ name }) => [name, 'up']))
  const become = (state: ServerState) => async (name: string) => void states.set(name, state)
  return {
    get servers() {
      return SERVERS.map((server) => ({ ...server, state: states.get(server.name) ?? 'down', pid: 1 }))
    },
    resize: async () => [],
    startAll: async () => [],
    kill: become('down'),
    pause: become('paused'),
    restart: become('up'),
    async resume(name) {
      states.set(name, 'up')
      onResume()
    },
    stop: async () => {},
  }
}

const ask = async (url: string, command: object): Promise<BreakResponse> => {
  const { hash, origin } = new URL(url)
  const body = JSON.stringify({ secret: hash.slice(1), ...command })
  return (await fetch(`${origin}${BREAK_PATH}`, { method: 'POST', body })).json() as Promise<BreakResponse>
}

async function obeyed(url: string, command: object): Promise<string> {
  const response = await ask(url, command)
  if (!response.ok) return response.message
  return shown(response.state)
}

const shown = ({ servers, links }: BreakState): string =>
  [...servers.map(({ state }) => state), ...links.map(({ state }) => state)].join(' ')

test('faults on links and servers are injected and healed singly and all at once', async () => {
  const { url, control, close } = await openBreakable(SERVERS)
  assert.match(await obeyed(url, { do: 'look' }), /starting/)
  control(createSupervisor())
  assert.equal(await obeyed(url, { do: 'look' }), 'up up up whole whole whole')
  assert.equal(await obeyed(url, { do: 'cut', link: ['S3', 'S1'] }), 'up up up whole cut whole')
  assert.equal(await obeyed(url, { do: 'slow', link: ['S1', 'S2'] }), 'up up up slow cut whole')
  assert.equal(await obeyed(url, { do: 'mend', link: ['S1', 'S3'] }), 'up up up slow whole whole')
  assert.equal(await obeyed(url, { do: 'split', servers: ['S1', 'S2'] }), 'up up up whole cut cut')
  assert.equal(await obeyed(url, { do: 'kill', server: 'S2' }), 'up down up whole cut cut')
  assert.equal(await obeyed(url, { do: 'pause', server: 'S3' }), 'up down paused whole cut cut')
  assert.equal(await obeyed(url, { do: 'mend-all' }), 'up up up whole whole whole')
  await close()
})

test('an invalid command is rejected and changes nothing', async () => {
  const { url, control, close } = await openBreakable(SERVERS)
  control(createSupervisor())
  for (const command of [
    {},
    { do: 'destroy' },
    { do: 'kill' },
    { do: 'kill', server: 1 },
    { do: 'cut' },
    { do: 'split', servers: 'S1' },
    { do: 'cut', link: ['S1'] },
    { do: 'cut', link: ['S1', 'S1'] },
    { do: 'cut', link: ['S1', 'S9'] },
    { do: 'look', secret: 'wrong' },
    { do: 'look', secret: undefined },
  ])
    assert.equal((await ask(url, command)).ok, false, JSON.stringify(command))
  assert.equal(await obeyed(url, { do: 'look' }), 'up up up whole whole whole')
  await close()
})

test('faults heal once the page stops polling, except for a killed server', async () => {
  let url = ''
  let close = async (): Promise<void> => {}
  await new Promise<void>((resumed) => {
    openBreakable(SERVERS, 50)
      .then(async (breakable) => {
        ;({ url, close } = breakable)
        breakable.control(createSupervisor(resumed))
        await obeyed(url, { do: 'kill', server: 'S1' })
        await obeyed(url, { do: 'cut', link: ['S2', 'S3'] })
        return obeyed(url, { do: 'pause', server: 'S2' })
      })
      .catch(assert.fail)
  })
  assert.equal(await obeyed(url, { do: 'look' }), 'down up up whole whole whole')
  await close()
})
