/** Calls back after an object has been garbage-collected. */

/** Global, because a registry that is itself collected calls nobody. */
const REGISTRY: unique symbol = Symbol.for('skein.finalizers')
const globals = globalThis as { [REGISTRY]?: FinalizationRegistry<() => void> }

/** `callback` must not refer to `target`. */
export function whenUnreachable(target: object, callback: () => void): void {
  globals[REGISTRY] ??= new FinalizationRegistry((finalize) => finalize())
  globals[REGISTRY].register(target, callback)
}
