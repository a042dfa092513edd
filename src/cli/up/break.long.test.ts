/** Breaks a cluster of real processes as the page of `skein up --breakable` does. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { after, before, describe, test } from 'node:test'
import { text } from '../../platform/base/index.ts'
import type { AvailableSpace, Client } from '../../client/index.ts'
import { connect } from '../../connect.ts'
import { freePortRange, startCluster, temporaryDirectory, untilTrue, type Running } from '../cli.testkit.ts'
import type { BreakResponse, BreakCommand, BreakState } from '../../protocol/wire/index.ts'
import { BREAK_PATH, BREAK_SPACES } from '../../protocol/wire/index.ts'

describe('skein up --breakable', { concurrency: false }, () => {
  const temporary = temporaryDirectory()
  let cluster: Running
  let page = new URL('http://localhost')
  let addresses: readonly string[] = []
  const clients: Client[] = []
  const at = (location: number): Client => clients[location] as Client

  const ask = async (command: BreakCommand, secret = page.hash.slice(1)): Promise<BreakResponse> => {
    const body = JSON.stringify({ secret, ...command })
    return (await fetch(new URL(BREAK_PATH, page), { method: 'POST', body })).json() as Promise<BreakResponse>
  }
  const obey = async (command: BreakCommand): Promise<BreakState> => {
    const response = await ask(command)
    if (!response.ok) throw new Error(response.message)
    return response.state
  }
  const statesIn = (state: BreakState): readonly string[] => state.servers.map((server) => server.state)

  before(async () => {
    const port = await freePortRange(3)
    const running = await startCluster([
      '--breakable',
      '--servers',
      '3',
      '--port',
      String(port),
      '--data',
      temporary.path,
    ])
    cluster = running
    addresses = running.ready.servers.map(({ address }) => address)
    const told = JSON.parse(await running.line(/"event":"breakable"/)) as { readonly page: string }
    page = new URL(told.page)
    clients.push(...addresses.map((address) => connect({ endpoints: [address], timeoutMs: 20_000 })))
  })
  after(async () => {
    for (const client of clients) client.close()
    cluster?.child.kill('SIGTERM')
    await cluster?.ended()
    await temporary.remove()
  })

  test('both demo spaces exist and all links are healthy', async () => {
    const { isReady, links } = await obey({ do: 'look' })
    assert.equal(isReady, true)
    assert.deepEqual(
      links.map(({ between, state }) => `${between.join('-')} ${state}`),
      ['S1-S2 whole', 'S1-S3 whole', 'S2-S3 whole'],
    )
  })

  test('commands without the secret or with another Host are rejected', async () => {
    for (const secret of ['', 'wrong', `${page.hash.slice(1)}0`]) {
      const response = await ask({ do: 'kill', server: 'S1' }, secret)
      assert.equal(response.ok, false)
    }
    const status = await new Promise((resolve, reject) => {
      const asking = request(new URL('/', page), { headers: { host: 'evil.example' } }, (response) => {
        response.resume()
        resolve(response.statusCode)
      })
      asking.on('error', reject).end()
    })
    assert.equal(status, 421)
    assert.deepEqual(statesIn(await obey({ do: 'look' })), ['up', 'up', 'up'])
  })

  test('a partitioned server accepts writes only to the available space, and all converge after healing', async () => {
    const { links } = await obey({ do: 'split', servers: ['S3'] })
    assert.deepEqual(
      links.map(({ state }) => state),
      ['whole', 'cut', 'cut'],
    )
    const available = (location: number): AvailableSpace =>
      at(location).space(BREAK_SPACES.available, { kind: 'available' })
    await available(2).register('note').put('alone')
    await untilTrue('the majority writes', async () =>
      at(0)
        .space(BREAK_SPACES.strong)
        .put('note', 'most')
        .then(
          () => true,
          () => false,
        ),
    )
    // This write may still commit after the partition heals, so it has its own key.
    await assert.rejects(at(2).space(BREAK_SPACES.strong).put('other', 'alone', { timeoutMs: 1_500 }))
    const mended = await obey({ do: 'mend-all' })
    assert.ok(mended.links.every(({ state }) => state === 'whole'))
    await untilTrue('S1 has what S3 took', async () => (await available(0).register('note').get()) === 'alone')
    const strong = await at(2).space(BREAK_SPACES.strong).get('note')
    assert.equal(strong === undefined ? undefined : text(strong.value), 'most')
  })

  test('servers are killed, paused and started', async () => {
    assert.deepEqual(statesIn(await obey({ do: 'kill', server: 'S1' })), ['down', 'up', 'up'])
    assert.deepEqual(statesIn(await obey({ do: 'pause', server: 'S2' })), ['down', 'paused', 'up'])
    assert.deepEqual(statesIn(await obey({ do: 'start', server: 'S2' })), ['down', 'up', 'up'])
    assert.deepEqual(statesIn(await obey({ do: 'mend-all' })), ['up', 'up', 'up'])
    const refused = await ask({ do: 'kill', server: 'S9' })
    assert.match(refused.ok ? '' : refused.message, /no server "S9"/)
    assert.equal((await ask({ do: 'cut', link: ['S1', 'S1'] })).ok, false)
  })
})
