/**
 * OpenTelemetry tracing, if the application has installed the optional API package and set up an SDK. The semantic
 * conventions for gRPC have changed, so spans carry both old and new attribute names unless the application opts in to
 * the new ones only.
 * Source: semantic conventions 1.45, `docs/rpc/`.
 */
import { createRequire } from 'node:module'
import { exceptionReporter } from '../../base/index.ts'
import { parseAddress, type Span, type Tracing } from '../index.ts'
import { warn } from './warnings.ts'

/**
 * The parts of `@opentelemetry/api`, version 1, that are used here. Its own types cannot be imported, because the
 * package may not be installed.
 */
type Api = {
  readonly trace: {
    getTracer(name: string): {
      startSpan(
        name: string,
        options: { readonly kind: number; readonly attributes: Attributes },
        parent: Context,
      ): ApiSpan
    }
    setSpan(context: Context, span: ApiSpan): Context
  }
  readonly context: { active(): Context }
  readonly propagation: {
    inject<Carrier>(
      context: Context,
      carrier: Carrier,
      setter: { set(to: Carrier, name: string, value: string): void },
    ): void
    extract<Carrier>(
      context: Context,
      carrier: Carrier,
      getter: { keys(of: Carrier): string[]; get(of: Carrier, name: string): string | undefined },
    ): Context
  }
  readonly ROOT_CONTEXT: Context
}
type Context = object
type Attributes = Readonly<Record<string, string | number>>
type ApiSpan = {
  isRecording(): boolean
  setAttribute(name: string, value: string | number): unknown
  setStatus(status: { readonly code: number; readonly message?: string }): unknown
  end(): void
}

const PACKAGE = '@opentelemetry/api'
const KIND_SERVER = 1
const KIND_CLIENT = 2
const STATUS_ERROR = 2
/** The names of gRPC's status codes, indexed by code. */
const CODES = [
  'OK',
  'CANCELLED',
  'UNKNOWN',
  'INVALID_ARGUMENT',
  'DEADLINE_EXCEEDED',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'PERMISSION_DENIED',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'ABORTED',
  'OUT_OF_RANGE',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'DATA_LOSS',
  'UNAUTHENTICATED',
] as const
/** The gRPC codes that are a server's fault. All others are caused by the client, so the server's span is no error. */
const SERVER_FAULTS: ReadonlySet<number> = new Set([2, 4, 12, 13, 14, 15])

/** The path of a CommonJS bundle, in which `import.meta` is empty. ES modules do not have it. */
declare const __filename: string

/** Returns OpenTelemetry tracing, or undefined if the application has no usable `@opentelemetry/api`. */
export function loadTracing(load?: (name: string) => unknown): Tracing | undefined {
  try {
    const ownFile: string | undefined = import.meta.url
    const besideThisFile = load ?? createRequire(ownFile ?? __filename)
    const api = besideThisFile(PACKAGE) as Api
    // Any version may be installed, so that npm never refuses Skein for it. Those before 1.0 may lack this function.
    return typeof api.trace.setSpan === 'function' ? tracingOver(api) : undefined
  } catch {
    return undefined
  }
}

/**
 * Which attribute names to emit. `rpc.method` changed meaning, from `Put` to `etcdserverpb.KV/Put`. In
 * `OTEL_SEMCONV_STABILITY_OPT_IN`, `rpc` selects only the new names, and `rpc/dup` both, with the new meaning.
 */
type Names = { readonly hasOld: boolean; readonly isWhole: boolean }

function namesOf(wanted: string): Names {
  const words = wanted.split(',').map((word) => word.trim())
  const hasBoth = words.includes('rpc/dup')
  return { hasOld: hasBoth || !words.includes('rpc'), isWhole: hasBoth || words.includes('rpc') }
}

const report = exceptionReporter(warn, "the application's OpenTelemetry")

/** If the application's span processor or sampler throws, the call continues without a span. */
function attempt<T>(act: () => T): T | undefined {
  try {
    return act()
  } catch (thrown) {
    report(thrown)
    return undefined
  }
}

function tracingOver({ trace, context, propagation, ROOT_CONTEXT }: Api): Tracing {
  const tracer = trace.getTracer('skein')
  const names = namesOf(process.env['OTEL_SEMCONV_STABILITY_OPT_IN'] ?? '')

  const begin = (path: string, kind: number, parent: Context, more: Attributes): ApiSpan | undefined => {
    const [, service = '', method = ''] = path.split('/')
    const whole = `${service}/${method}`
    const old = names.hasOld ? { 'rpc.system': 'grpc', 'rpc.service': service } : {}
    const attributesOfCall = { 'rpc.system.name': 'grpc', 'rpc.method': names.isWhole ? whole : method }
    const span = tracer.startSpan(whole, { kind, attributes: { ...old, ...attributesOfCall, ...more } }, parent)
    return span.isRecording() ? span : undefined
  }

  return {
    client: (path, server, carry) =>
      attempt(() => {
        const parent = context.active()
        const address = parseAddress(server)
        const where = address === undefined ? {} : { 'server.address': address.host, 'server.port': address.port }
        const span = begin(path, KIND_CLIENT, parent, where)
        if (span === undefined) return undefined
        propagation.inject(trace.setSpan(parent, span), carry, { set: (to, name, value) => to(name, value) })
        return ending(span, names, (code) => code !== 0)
      }),
    server: (path, carried) =>
      attempt(() => {
        const parent = propagation.extract(ROOT_CONTEXT, carried, {
          keys: (of) => [...of.keys()],
          get: (of, name) => of.get(name),
        })
        const span = begin(path, KIND_SERVER, parent, {})
        return span && ending(span, names, (code) => SERVER_FAULTS.has(code))
      }),
  }
}

function ending(span: ApiSpan, { hasOld }: Names, isError: (code: number) => boolean): Span {
  return {
    end: (code, message) =>
      attempt(() => {
        const name = CODES[code] ?? String(code)
        if (hasOld) span.setAttribute('rpc.grpc.status_code', code)
        span.setAttribute('rpc.response.status_code', name)
        if (isError(code)) {
          span.setAttribute('error.type', name)
          span.setStatus({ code: STATUS_ERROR, ...(message !== undefined && { message }) })
        }
        span.end()
      }),
  }
}
