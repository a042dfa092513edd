/** Tests notaries in the simulator, with power losses and with clusters that fail or rewrite history. */
import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { Skein } from '../../client.ts'
import { lab, type ProcessWorld } from '../../lab/sandbox/index.ts'
import { keyText, noteKey, verifyExtension, verifyProof } from '../proof/index.ts'
import { audit, beginTree, follow, type Journal, oldestRevision, openJournal, readTreeMetadata } from './index.ts'

/** The DER prefix of an Ed25519 private key (RFC 8410). The 32 key bytes follow. */
const PRIVATE_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex')

const signatureOf = (name: string) => {
  const der = Buffer.concat([PRIVATE_HEAD, Buffer.alloc(32, name)])
  const privateKey = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
  const publicKey = new Uint8Array(createPublicKey(privateKey).export({ type: 'spki', format: 'der' }).subarray(-32))
  return { key: noteKey(name, publicKey), sign: (bytes: Uint8Array) => new Uint8Array(sign(null, bytes, privateKey)) }
}
const signatures = new Map(['n1', 'n2'].map((name) => [name, signatureOf(name)]))

/** Opens this notary's tree, creating it if necessary. */
const open = async ({ disk }: Pick<ProcessWorld, 'disk'>, name: string, first: number): Promise<Journal> => {
  const by = signatures.get(name) as ReturnType<typeof signatureOf>
  const begun = await readTreeMetadata(disk, 'tree')
  const note = begun ?? ({ format: 1, origin: name, space: 'default', first } as const)
  if (begun === undefined) {
    await new Promise<void>((resolve) => disk.makeDirectory('tree', () => resolve()))
    await beginTree(disk, 'tree', note, by)
  }
  return openJournal(disk, 'tree', note, by)
}
const keysOf = (name: string): string[] => [keyText((signatures.get(name) as ReturnType<typeof signatureOf>).key)]

const fill = async (client: Client, values: readonly string[]): Promise<void> => {
  for (const [i, value] of values.entries()) await client.put(`k${i % 3}`, value)
}

test('notaries that began at the same revision have equal roots at equal sizes, under all faults', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(3)
      const roots = new Map<string, string>()
      const sizes: Record<string, number> = {}
      let problem = ''
      for (const name of signatures.keys())
        world.process(name, async (own) => {
          // Restart the notary after any disk or cluster error, as an operator would.
          for (;;) {
            try {
              const journal = await open(own, name, 1)
              const onSigned = (): void => {
                const [, size = '', root = ''] = journal.checkpoint.split('\n')
                const other = roots.get(size) ?? root
                roots.set(size, other)
                sizes[name] = journal.size
                if (other !== root) problem ||= `${name} has another root at size ${size}`
              }
              onSigned()
              const client = Skein.connect({ endpoints })
              const onDiskFull = (): void => {}
              const { signal } = new AbortController()
              await follow({ client, journal, clock: own.clock, signal, onSigned, onDiskFull })
            } catch (error) {
              if ((error as { code?: string }).code === 'history-changed') throw error
              await own.sleep(500)
            }
          }
        })
      const client = Skein.connect({ endpoints })
      const write = async (id: string): Promise<void> => {
        for (let i = 0; world.nowMs < 10_500; i++) {
          await client.put(`k${i % 9}`, `${id} ${i}`).catch(() => {})
          if (i % 7 === 0) await client.deleteRange({ prefix: 'k' }).catch(() => {})
          await world.sleep(40)
        }
      }
      await Promise.all([write('a'), write('b'), world.mended])
      await world.sleep(5_000)
      return { problem, sizes }
    },
    {
      seeds: 2,
      faults: true,
      checks: {
        'equal roots': ({ problem }) => problem === '' || problem,
        'both have everything': ({ sizes }) =>
          ((sizes['n1'] ?? 0) > 100 && sizes['n1'] === sizes['n2']) || JSON.stringify(sizes),
      },
    },
  )
})

/** Runs a notary until it has signed the whole space or its tree is closed. */
const signAll = async (world: ProcessWorld, client: Client, journal: Journal): Promise<void> => {
  const stop = new AbortController()
  const { header } = await client.range({ prefix: '', countOnly: true })
  const onSigned = (): void => {
    if (journal.revision >= (header?.revision ?? 0)) stop.abort()
  }
  const following = follow({
    client,
    journal,
    clock: world.clock,
    signal: stop.signal,
    onSigned,
    onDiskFull: () => {},
  })
  // If there is nothing new, nothing will be signed.
  const idle = world.sleep(2_000).then(() => stop.abort())
  await following
  await idle
}

test('a diverged history closes the tree, and an identical one continues it', async () => {
  // The simulated world has no `crypto.subtle`, so its proofs are checked at the end.
  const told = { earlier: '', extension: '', proof: '' }
  await lab.simulate(
    async (world) => {
      const past = ['one', 'two', 'three', 'four']
      const connect = async (values: readonly string[]): Promise<Client> => {
        const { endpoints } = await world.cluster(1)
        const client = Skein.connect({ endpoints })
        await fill(client, values)
        return client
      }
      const journal = await open(world, 'n1', 1)
      await signAll(world, await connect(past), journal)
      assert.equal(journal.size, 4)
      told.earlier = journal.checkpoint
      const same = await connect([...past, 'five'])
      await signAll(world, same, journal)
      assert.equal(journal.size, 5)
      told.extension = await journal.extend(4)
      // The last change is the same here, so only the comparison of the whole history finds the one before it.
      const altered = await connect(['one', 'TWO', 'three', 'four', 'five'])
      const { differences, equal } = await audit(altered, journal)
      assert.deepEqual([equal, differences.map(({ revision, key }) => [revision, key && text(key)])], [4, [[3, 'k1']]])
      const copy = await open(world, 'n1', 1)
      await assert.rejects(signAll(world, altered, copy), /revision 3 of the space is not as it was signed/)
      const shorter = await connect(past.slice(0, 2))
      assert.deepEqual(
        (await audit(shorter, journal)).differences.map(({ revision }) => revision),
        [4, 5, 6],
      )
      await assert.rejects(signAll(world, shorter, journal), /has only revision 3/)
      await assert.rejects(signAll(world, same, journal), { code: 'history-changed' })
      // The tree's closure is persisted, and signed changes remain provable.
      const again = await open(world, 'n1', 1)
      assert.match(again.note.ended ?? '', /revision 6 was signed/)
      told.proof = await again.prove(1)
    },
    { seeds: 1 },
  )
  assert.equal((await verifyExtension(told.extension, told.earlier, keysOf('n1'))).size, 5)
  const change = { key: 'k1', value: 'two', revision: 3 }
  assert.equal((await verifyProof(told.proof, change, keysOf('n1'))).size, 5)
})

test('changes signed during an audit are not reported as differences', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(1)
      const client = Skein.connect({ endpoints })
      await fill(client, ['one', 'two'])
      const journal = await open(world, 'n1', 1)
      await signAll(world, client, journal)
      const busy = {
        watch: (probes: Parameters<Client['watch']>[0]) => client.watch(probes),
        scan: (probes: Parameters<Client['scan']>[0]) => client.scan(probes),
        async range(probes: Parameters<Client['range']>[0]) {
          const response = await client.range(probes)
          await fill(client, ['three'])
          await signAll(world, client, journal)
          return response
        },
      } as Client
      const { to, equal, equalKeys, differences } = await audit(busy, journal)
      assert.deepEqual([to, equal, equalKeys, differences], [3, 2, 2, []])
      assert.equal(journal.size, 3)
    },
    { seeds: 1 },
  )
})

test('a different last change, or a compaction past the notary, closes the tree', async () => {
  await lab.simulate(
    async (world) => {
      const clients: Client[] = []
      for (const last of ['two', 'TWO']) {
        const { endpoints } = await world.cluster(1)
        const client = Skein.connect({ endpoints })
        await fill(client, ['one', last])
        clients.push(client)
      }
      const [first, altered] = clients as [Client, Client]
      for (const [name, client, reason] of [
        ['n1', altered, /revision 3 of the space is not/],
        ['n2', first, /after revision 3 were compacted/],
      ] as const)
        world.process(name, async (own) => {
          const journal = await open(own, name, 1)
          await signAll(own, first, journal)
          if (client === first) {
            // Compacting up to the last signed change is harmless.
            await first.compact(3)
            await signAll(own, first, journal)
            await fill(first, ['three', 'four', 'five'])
            await first.compact(5)
            assert.equal(await oldestRevision(first), 5)
          }
          await assert.rejects(signAll(own, client, journal), reason)
          done.push(name)
        })
      const done: string[] = []
      await world.sleep(20_000)
      assert.deepEqual(done.sort(), ['n1', 'n2'])
    },
    { seeds: 1 },
  )
})

test('a wrong key and tampered leaves are rejected', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(1)
      const client = Skein.connect({ endpoints })
      await fill(client, ['one', 'two'])
      const journal = await open(world, 'n1', 1)
      await signAll(world, client, journal)
      const note = (await readTreeMetadata(world.disk, 'tree')) as NonNullable<
        Awaited<ReturnType<typeof readTreeMetadata>>
      >
      await assert.rejects(openJournal(world.disk, 'tree', note, signatures.get('n2')), /not signed with the key/)
      await new Promise<void>((resolve) => world.disk.replace('tree/leaves', [utf8('x'.repeat(80))], () => resolve()))
      await assert.rejects(openJournal(world.disk, 'tree', note), /does not match the signed checkpoint/)
      await new Promise<void>((resolve) => world.disk.replace('tree/leaves', [utf8('x'.repeat(60))], () => resolve()))
      await assert.rejects(openJournal(world.disk, 'tree', note), /has only 1 of 2/)
    },
    { seeds: 1 },
  )
})

test('all signed changes survive a crash', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(1)
      const client = Skein.connect({ endpoints })
      const signed = { size: 0 }
      const notary = world.process('n1', async (own) => {
        const journal = await open(own, 'n1', 1)
        assert.ok(journal.size >= signed.size, `${signed.size} were signed, and ${journal.size} are left`)
        const onSigned = (): void => void (signed.size = journal.size)
        const { signal } = new AbortController()
        await follow({
          client: Skein.connect({ endpoints }),
          journal,
          clock: own.clock,
          signal,
          onSigned,
          onDiskFull: () => {},
        })
      })
      for (let i = 0; i < 10; i++) {
        const before = signed.size
        await fill(client, ['one', 'two', 'three'])
        while (signed.size === before) await world.sleep(1)
        notary.crash()
        notary.restart()
      }
    },
    { seeds: 3 },
  )
})

test('a compaction is no failure, and hides no altered, inserted, removed, reverted or resurrected key', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(1)
      const root = Skein.connect({ endpoints })
      let spaces = 0
      /** `a=1` is a put, and `a` a deletion. */
      const write = async (history: string): Promise<Client> => {
        await root.spaces.create(`s${++spaces}`)
        const client = root.space(`s${spaces}`)
        for (const [key = '', value] of history.split(' ').map((change) => change.split('=')))
          await (value === undefined ? client.deleteRange({ key }) : client.put(key, value))
        return client
      }
      const signed = 'a=1 a=2 b=1 c=1 c z=1'
      const journal = await open(world, 'n1', 1)
      await signAll(world, await write(signed), journal)
      const verdictOn = async (history: string): Promise<string> => {
        const client = await write(history)
        await client.compact(history.split(' ').length + 1)
        const { differences, equalKeys, hasGap } = await audit(client, journal)
        const found = differences.map(({ revision, key }) => (key ? text(key) : `missing ${revision}`))
        return hasGap ? 'gap' : found.join() || `${equalKeys} equal`
      }
      const altered = 'a=1 a=2 b=9 c=1 c z=1'
      for (const [history, verdict] of [
        [signed, '3 equal'],
        [`${signed} a`, '2 equal'],
        [`${signed} y=1 y=2`, 'gap'],
        [altered, 'b'],
        [`${altered} y=1`, 'b'],
        ['x=1 a=2 b=1 c=1 c z=1', 'x'],
        ['a=1 a=2 c=0 c=1 c z=1', 'missing 4'],
        ['a=1 b=0 b=1 c=1 c z=1', 'a'],
        ['a=1 a=2 b=1 c=1 z=0 z=1', 'c'],
      ] as const)
        assert.equal(await verdictOn(history), verdict, history)

      // The tree of an earlier release has no key records, and gets them for new leaves only.
      await new Promise<void>((resolve) => world.disk.replace('tree/keys', [], () => resolve()))
      const older = await open(world, 'n1', 1)
      const [honest, forged] = [await write(`${signed} b`), await write('a=1 a=9 b=1 c=1 c z=1 b y=1')]
      for (const client of [honest, forged]) await client.compact(8)
      await signAll(world, honest, older)
      const { equalKeys, unindexed, differences } = await audit(honest, older)
      assert.deepEqual([equalKeys, unindexed, differences], [2, 6, []])
      await assert.rejects(signAll(world, forged, older), /revision 3 of the space is not/)
      assert.equal(older.size, 7, 'nothing of the forged space is signed')
    },
    { seeds: 1 },
  )
})

test('a notary does not continue on a new connection without an audit', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints, servers } = await world.cluster(1)
      const client = Skein.connect({ endpoints })
      await fill(client, ['one'])
      const journal = await open(world, 'n1', 1)
      const stop = new AbortController()
      const options = { client, journal, clock: world.clock, signal: stop.signal, onSigned() {}, onDiskFull() {} }
      const outcome = follow(options).catch(({ code }: { readonly code: string }) => code)
      while (journal.size === 0) await world.sleep(10)
      servers[0]?.crash()
      servers[0]?.start()
      await world.sleep(30_000)
      stop.abort()
      assert.equal(await outcome, 'connection-lost')
    },
    { seeds: 1 },
  )
})
