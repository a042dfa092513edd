/**
 * Makes `net`, `http` and `fetch` use the simulated network. `server.listen` listens there, under the name of its
 * process. `net.connect`, `http.request` and `fetch` reach the processes of the simulation by their names.
 */
import http from 'node:http'
import net, { type AddressInfo } from 'node:net'
import type { Listener, World } from '../../platform/world/index.ts'
import { fetchByHttp } from './fetch.ts'
import type { Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'
import { SimulatedSocket, split } from './socket.ts'

/** The state of a `net.Server` that is or was listening on the simulated network. */
type Listening = { listener: Listener | undefined; isClosed: boolean; open: number }

/** The options object of `server.listen` and `net.connect`, which also accept a port and an optional host. */
type Where = { readonly host?: string; readonly port?: number | string; readonly path?: string | null }

export function replaceNetwork({ replace }: Replacer): void {
  const listening = new WeakMap<net.Server, Listening>()

  for (const name of ['connect', 'createConnection']) replace(net, name, connect)
  replace(http.Agent.prototype, 'createConnection', connect)
  // Disable keep-alive, or pooled connections would leak into the next simulation.
  replace(http.Agent.prototype, 'keepSocketAlive', () => false)
  replace(globalThis, 'fetch', (guest, args: Parameters<typeof fetch>) => {
    guest.worldFor('fetch()')
    return fetchByHttp(...args)
  })

  replace(net.Server.prototype, 'listen', (guest, args: readonly unknown[], { self }) => {
    const server = self as net.Server
    const { host = '0.0.0.0', port = 0 } = whereOf(guest, args)
    const callback = args.find((one) => typeof one === 'function')
    if (callback !== undefined) server.once('listening', callback as () => void)
    if (server instanceof http.Server && !listening.has(server)) prepare(server)
    const state: Listening = { listener: undefined, isClosed: false, open: 0 }
    listening.set(server, state)
    listen(guest.worldFor('server.listen()'), server, state, `${host === '::' ? '0.0.0.0' : host}:${port}`)
    return server
  })
  replace(net.Server.prototype, 'address', (_guest, _args, { self }): AddressInfo | null => {
    const listener = listening.get(self as net.Server)?.listener
    if (listener === undefined) return null
    const [address, port] = split(listener.address)
    return { address: address === 'localhost' ? '127.0.0.1' : address, port, family: 'IPv4' }
  })
  replace(net.Server.prototype, 'close', (_guest, [callback]: readonly [((error?: Error) => void)?], { self }) => {
    const server = self as net.Server
    const state = listening.get(server)
    if (state === undefined || state.isClosed) {
      callback?.(Object.assign(new Error('Server is not running.'), { code: 'ERR_SERVER_NOT_RUNNING' }))
      return server
    }
    state.isClosed = true
    if (callback !== undefined) server.once('close', callback)
    if (state.listener !== undefined) state.listener.close(() => closeIfDone(server, state))
    return server
  })
}

function connect(guest: Guest, args: readonly unknown[]): SimulatedSocket {
  const { host = 'localhost', port = 0 } = whereOf(guest, args)
  const socket = new SimulatedSocket(guest.worldFor('net.connect()')).dial(`${host}:${port}`)
  const connected = args.find((one) => typeof one === 'function')
  if (connected !== undefined) socket.once('connect', connected as () => void)
  return socket
}

function whereOf(guest: Guest, [first, second]: readonly unknown[]): Where {
  const where = typeof first === 'object' && first !== null ? (first as Where) : undefined
  if (typeof where?.path === 'string') guest.reject('a socket with a path')
  if (where !== undefined) return where
  return { port: Number(first), ...(typeof second === 'string' && { host: second }) }
}

function listen(world: World, server: net.Server, state: Listening, address: string): void {
  world.network.listen(
    address,
    {},
    (connection) => {
      const socket = new SimulatedSocket(world)
      const handlers = socket.adopt(connection)
      state.open++
      socket.once('close', () => {
        state.open--
        closeIfDone(server, state)
      })
      server.emit('connection', socket)
      return handlers
    },
    (result) => {
      if (!result.ok) {
        const code = result.error.code === 'address-in-use' ? 'EADDRINUSE' : 'EADDRNOTAVAIL'
        const error = new Error(`listen ${code}: ${result.error.message}`)
        server.emit('error', Object.assign(error, { code, syscall: 'listen' }))
        return
      }
      state.listener = result.value
      if (state.isClosed) result.value.close(() => closeIfDone(server, state))
      else server.emit('listening')
    },
  )
}

/** Emits `close` once the last connection has ended, as Node.js does. */
function closeIfDone(server: net.Server, { isClosed, open }: Listening): void {
  if (isClosed && open === 0) server.emit('close')
}

/** Removes an HTTP server's uses of real time: the timer that detects slow clients, and the cached `Date` header. */
function prepare(server: http.Server): void {
  for (const listener of server.listeners('listening') as (() => void)[])
    if (listener.name === 'setupConnectionsTracking') server.off('listening', listener)
  server.prependListener('request', (_request, response: http.ServerResponse) => {
    response.sendDate = false
    response.setHeader('Date', new Date().toUTCString())
  })
}
