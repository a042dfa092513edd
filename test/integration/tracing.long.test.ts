/** Tests OpenTelemetry: a call of the client, and its handling by an embedded server, are spans of one trace. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import type { ReadableSpan } from '@opentelemetry/sdk-trace-base'
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base'
import { Skein } from '../../src/index.ts'
import { freePorts, loadTracing } from '../../src/platform/world/node/index.ts'

test('an application without the package is not traced', () => {
  const absent = (name: string): never => {
    throw new Error(`Cannot find module '${name}'`)
  }
  assert.equal(loadTracing(absent), undefined)
})

test('without an SDK nothing is recorded, and nothing is sent along', () => {
  const carried: string[] = []
  const span = loadTracing()?.client('/etcdserverpb.KV/Put', '127.0.0.1:7701', (name) => void carried.push(name))
  assert.deepEqual([span, carried], [undefined, []])
})

test('OpenTelemetry’s variable chooses between the old names and the new ones', (t) => {
  const attributes: Record<string, string | number> = {}
  const set = (name: string, value: string | number): void => void (attributes[name] = value)
  const span = { isRecording: () => true, setAttribute: set, setStatus() {}, end() {} }
  const startSpan = (_name: string, options: { attributes: typeof attributes }): typeof span => {
    Object.assign(attributes, options.attributes)
    return span
  }
  const api = {
    trace: { getTracer: () => ({ startSpan }), setSpan: (context: object) => context },
    context: { active: () => ({}) },
    propagation: { inject() {}, extract: (context: object) => context },
  }
  const variable = 'OTEL_SEMCONV_STABILITY_OPT_IN'
  const before = process.env[variable]
  t.after(() => {
    if (before === undefined) delete process.env[variable]
    else process.env[variable] = before
  })
  const old = { 'rpc.system': 'grpc', 'rpc.service': 'etcdserverpb.KV', 'rpc.grpc.status_code': 14 }
  const present = { 'rpc.system.name': 'grpc', 'rpc.response.status_code': 'UNAVAILABLE', 'error.type': 'UNAVAILABLE' }
  for (const [wanted, expected] of [
    ['', { ...old, ...present, 'rpc.method': 'Put' }],
    ['http', { ...old, ...present, 'rpc.method': 'Put' }],
    ['http, rpc', { ...present, 'rpc.method': 'etcdserverpb.KV/Put' }],
    ['rpc,rpc/dup', { ...old, ...present, 'rpc.method': 'etcdserverpb.KV/Put' }],
  ] as const) {
    process.env[variable] = wanted
    for (const name of Object.keys(attributes)) delete attributes[name]
    loadTracing(() => api)
      ?.server('/etcdserverpb.KV/Put', new Map())
      ?.end(14, 'away')
    assert.deepEqual(attributes, expected, wanted)
  }
})

test('client and server spans join the application’s trace', async () => {
  const exporter = new InMemorySpanExporter()
  const provider = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
  trace.setGlobalTracerProvider(provider)
  propagation.setGlobalPropagator(new W3CTraceContextPropagator())
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  const directory = mkdtempSync(join(tmpdir(), 'skein-tracing-'))
  const [port] = (await freePorts(1)) as [number]
  const address = `127.0.0.1:${port}`
  const server = await Skein.start({
    name: 'S1',
    dataDirectory: directory,
    listen: address,
    cluster: [{ name: 'S1', address }],
    clusterKey: new Uint8Array(32).fill(7),
    // In a thread of its own the server would not share the tracing of this one.
    thread: false,
  })
  const client = Skein.connect({ endpoints: [address] })
  try {
    // The first call waits for the election.
    await client.put('warm', 'up')
    exporter.reset()
    const tracer = trace.getTracer('application')
    await tracer.startActiveSpan('save', async (span) => {
      await client.put('key', 'value')
      await assert.rejects(client.range({ key: 'key', revision: 1_000_000 }), { code: 'future-revision' })
      span.end()
    })
    const spans = exporter.getFinishedSpans()
    const of = (name: string, kind: SpanKind): ReadableSpan => {
      const found = spans.filter((span) => span.name === name && span.kind === kind)
      assert.equal(found.length, 1, `${name} of kind ${kind} among ${spans.map((span) => span.name).join()}`)
      return found[0] as ReadableSpan
    }
    const save = of('save', SpanKind.INTERNAL)
    for (const [name, method, code, codeName] of [
      ['etcdserverpb.KV/Put', 'Put', 0, 'OK'],
      ['etcdserverpb.KV/Range', 'Range', 11, 'OUT_OF_RANGE'],
    ] as const) {
      const asked = of(name, SpanKind.CLIENT)
      const handled = of(name, SpanKind.SERVER)
      assert.equal(asked.parentSpanContext?.spanId, save.spanContext().spanId)
      assert.equal(handled.parentSpanContext?.spanId, asked.spanContext().spanId)
      assert.equal(handled.spanContext().traceId, save.spanContext().traceId)
      const old = { 'rpc.system': 'grpc', 'rpc.service': 'etcdserverpb.KV', 'rpc.method': method }
      const rpc = {
        ...old,
        'rpc.grpc.status_code': code,
        'rpc.system.name': 'grpc',
        'rpc.response.status_code': codeName,
      }
      assert.deepEqual(handled.attributes, rpc)
      const where = { 'server.address': '127.0.0.1', 'server.port': port }
      const failed = code === 0 ? {} : { 'error.type': codeName }
      assert.deepEqual(asked.attributes, { ...rpc, ...where, ...failed })
      assert.equal(asked.status.code, code === 0 ? SpanStatusCode.UNSET : SpanStatusCode.ERROR)
      // A client error is not a server error.
      assert.equal(handled.status.code, SpanStatusCode.UNSET)
    }
  } finally {
    client.close()
    await server.stop()
    await provider.shutdown()
    trace.disable()
    propagation.disable()
    context.disable()
    rmSync(directory, { recursive: true })
  }
})
