/** Rejects nondeterministic Node.js APIs that are not simulated: I/O, other threads and measurements. */
import crypto from 'node:crypto'
import net from 'node:net'
import process from 'node:process'
import vm from 'node:vm'
import { MODULES } from './allowlist.ts'
import type { Replacer } from './monkey-patch.ts'

/** Matches Node.js internals that load modules, read source maps or print for `console`. */
const NODE_ITSELF = /\bnode:internal\/(?:bootstrap|modules|process|source_map|fs\/sync_write_stream)\b/

/**
 * Matches a Node.js internal that creates a `vm` context to look up globals, when the first reader of a web stream is
 * released.
 */
const UTIL_ITSELF = /\bgetInternalGlobal\b/

/** Matches undici, which compiles its HTTP parser on the first `Response`. Sandboxed code never awaits that. */
const FETCH_ITSELF = /\bnode:internal\/deps\/undici\b/

/** Methods of `process` that the sandbox rejects, because they modify or exit the real process. */
const PROCESS = [
  'exit',
  'reallyExit',
  'abort',
  'kill',
  'execve',
  'chdir',
  'umask',
  'loadEnvFile',
  'openStdin',
  'dlopen',
  'setuid',
  'seteuid',
  'setgid',
  'setegid',
  'setgroups',
  'initgroups',
] as const

const GLOBALS = [
  'WebSocket',
  'EventSource',
  'MessageChannel',
  'BroadcastChannel',
  'CompressionStream',
  'DecompressionStream',
  'PerformanceObserver',
  'PerformanceMark',
] as const

/**
 * Makes the remaining nondeterministic APIs throw; call it after all simulated APIs are installed. `leave` runs a
 * function outside the sandbox.
 */
export function forbidRemainingApis({ replace, value, has }: Replacer, leave: <T>(body: () => T) => T): void {
  const refuse = (name: string, holder: object, keys: readonly string[], allowed = NODE_ITSELF): void => {
    for (const key of keys)
      replace(holder, key, (guest, _args, { real, caller }) =>
        // Capture the stack outside the sandbox, because that may read a source map.
        allowed.test(leave(caller)) ? leave(real) : guest.reject(`${name}.${key}()`),
      )
  }
  for (const { name, module, allows } of MODULES) {
    const isLeft = (key: string): boolean =>
      typeof Reflect.get(module, key) === 'function' && !allows(key) && !has(module, key)
    refuse(name, module, Object.keys(module).filter(isLeft), name === 'vm' ? UTIL_ITSELF : NODE_ITSELF)
  }
  refuse('net.Socket', net.Socket.prototype, ['connect'])
  refuse('vm.Script', vm.Script.prototype, ['runInNewContext'])
  refuse('process', process, PROCESS)
  refuse('process.report', process.report, ['getReport', 'writeReport'])
  const subtle = Object.getPrototypeOf(crypto.webcrypto.subtle) as object
  const ofSubtle = Object.getOwnPropertyNames(subtle).filter((key) => key !== 'constructor' && !has(subtle, key))
  refuse('crypto.subtle', subtle, ofSubtle)
  refuse('globalThis', globalThis, GLOBALS)
  // Rejected because object URLs contain a random UUID.
  refuse('URL', URL, ['createObjectURL'])
  refuse('performance', performance, ['eventLoopUtilization', 'timerify'])
  // `nodeTiming` exposes the real process's timings, also through `performance.toJSON`.
  value(performance, 'nodeTiming', (guest) => guest.reject('performance.nodeTiming'))
  // WebAssembly's asynchronous compilation uses other threads. `new WebAssembly.Module` is synchronous and allowed.
  const wasm = (Reflect.get(globalThis, 'WebAssembly') ?? {}) as object
  refuse('WebAssembly', wasm, ['compile', 'instantiate', 'compileStreaming', 'instantiateStreaming'], FETCH_ITSELF)
  refuse('Atomics', Atomics, ['wait', 'waitAsync'])
}
