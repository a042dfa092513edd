import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../lab/index.ts'
import { text, utf8, type Done, type Result } from '../base/index.ts'
import { Tickets, withOutputGate, type Connection, type ConnectionHandlers, type DiskFile } from './index.ts'

function open() {
  const simulation = createSimulation({ seed: 1 })
  const [server, other] = [simulation.process('server'), simulation.process('other')]
  const events: string[] = []
  const recorder = (name: string): ConnectionHandlers => ({
    onData: (bytes) => void events.push(`${name} gets ${text(bytes)}`),
    onDrain: () => void events.push(`${name} drains`),
    onClose: (reason) => void events.push(`${name} ${reason === undefined ? 'closes' : 'is reset'}`),
  })
  const rest = (): readonly string[] => {
    simulation.run({ untilMs: simulation.nowMs + 500 })
    return events.splice(0)
  }
  const completed = <T>(start: (done: Done<T>) => void): T => {
    const results: Result<T>[] = []
    start((result) => void results.push(result))
    rest()
    return results[0]?.ok === true ? results[0].value : assert.fail()
  }
  return { server, other, world: withOutputGate(server.world), events, recorder, rest, completed }
}

for (const [title, side] of [
  ['the writes and the close of a connection that was accepted wait at the gate, in order', 'accepted'],
  ['the writes and the close of a connection that was dialled wait at the gate, in order', 'dialled'],
] as const)
  test(title, () => {
    const { other, world, recorder, rest, completed } = open()
    let connection!: Connection
    const own = (opened: Connection): ConnectionHandlers => ((connection = opened), recorder('server'))
    const [listener, dialler, address] =
      side === 'accepted' ? [world, other.world, 'server:1'] : [other.world, world, 'other:1']
    const [onAccepted, onDialled] =
      side === 'accepted' ? [own, () => recorder('other')] : [() => recorder('other'), own]
    completed((done) => listener.network.listen(address, {}, onAccepted, done))
    dialler.network.dial(address, { timeoutMs: 1_000 }, (dialled) =>
      dialled.ok ? onDialled(dialled.value) : undefined,
    )
    rest()

    world.outputGate.shut()
    assert.deepEqual([connection.write(utf8('one')), connection.bufferedBytes(), rest()], [false, 3, []])
    world.outputGate.open()
    assert.deepEqual(rest(), ['server drains', 'other gets one'])

    world.outputGate.shut()
    connection.write(utf8('two'))
    connection.close()
    connection.write(utf8('too late'))
    assert.deepEqual(rest(), [])
    world.outputGate.open()
    assert.deepEqual(rest(), ['other gets two', 'other closes', 'server closes'])
  })

test('a dial waits at the gate', () => {
  const { other, world, events, recorder, rest, completed } = open()
  completed((done) =>
    other.world.network.listen('other:1', {}, () => (events.push('accepted'), recorder('other')), done),
  )
  world.outputGate.shut()
  world.network.dial('other:1', { timeoutMs: 1_000 }, () => recorder('server'))
  assert.deepEqual(rest(), [])
  world.outputGate.open()
  assert.deepEqual(rest(), ['accepted'])
})

test('every call of the disk waits at the gate', () => {
  const { server, world, events, rest, completed } = open()
  const { disk, outputGate } = world
  const [first, second, third] = ['a', 'b', 'c'].map((path) =>
    completed<DiskFile>((done) => disk.open(path, { create: true }, done)),
  ) as [DiskFile, DiskFile, DiskFile]
  server.disk.fault = (operation) => void events.push(operation)
  const ignore = (): void => undefined
  outputGate.shut()
  first.write(0, [utf8('x')], ignore)
  second.truncate(0, ignore)
  third.datasync(ignore)
  disk.open('d', { create: true }, ignore)
  disk.replace('e', [], ignore)
  disk.rename('a', 'f', ignore)
  disk.remove('b', ignore)
  disk.makeDirectory('g', ignore)
  assert.deepEqual(rest(), [])
  outputGate.open()
  assert.deepEqual(rest(), ['write', 'truncate', 'datasync', 'open', 'replace', 'rename', 'remove', 'make-directory'])
})

test('a log event waits at the gate', () => {
  const logged: string[] = []
  const simulation = createSimulation({ seed: 1, onLog: (_process, _atMs, _level, event) => void logged.push(event) })
  const { diagnostics, outputGate } = withOutputGate(simulation.process('server').world)
  outputGate.shut()
  diagnostics.log('info', 'copy-deleted')
  assert.equal(logged.length, 0)
  outputGate.open()
  assert.deepEqual(logged, ['copy-deleted'])
})

test('tickets wrap around', () => {
  const tickets = new Tickets(open().server.world.sharedMemory ?? assert.fail())
  tickets.cells.fill(2 ** 31 - 2, 0, 2)
  for (let writes = 0; writes < 3; writes++) {
    const [earlier, ticket] = [tickets.newest(), tickets.issue()]
    assert.deepEqual([tickets.isHeld(earlier), tickets.isHeld(ticket)], [false, true])
    tickets.release()
    assert.ok(!tickets.isHeld(ticket))
  }
})
