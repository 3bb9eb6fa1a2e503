// The parts of D3 that the page uses. They are the same in all versions that Debian has.

declare namespace d3 {
  interface Force {
    id(name: (node: { name: string }) => string): Force;
    distance(length: number): Force;
    distanceMax(length: number): Force;
    strength(value: number): Force;
    iterations(count: number): Force;
  }
  interface Simulation {
    force(name: string, force: Force): Simulation;
    alpha(value: number): Simulation;
    stop(): Simulation;
    tick(): void;
  }
  function forceSimulation(nodes: object[]): Simulation;
  function forceLink(links: object[]): Force;
  function forceManyBody(): Force;
  function forceCollide(radius: number): Force;
  function forceX(): Force;
  function forceY(): Force;

  interface Transform {
    x: number;
    y: number;
    k: number;
  }
  interface Selection {
    call(zoom: Zoom): void;
  }
  interface Zoom {
    scaleExtent(range: number[]): Zoom;
    on(event: string, listener: () => void): Zoom;
    scaleBy(on: Selection, factor: number): void;
    translateBy(on: Selection, x: number, y: number): void;
    transform(on: Selection, to: Transform): void;
  }
  function select(element: Element): Selection;
  function zoom(): Zoom;
  function zoomTransform(element: Element): Transform;
  const zoomIdentity: Transform;
}
