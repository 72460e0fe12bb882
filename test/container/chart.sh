# shellcheck shell=bash disable=SC2154,SC2016
# A part of test/container/run: what charts/kafka-relay renders and refuses, without a cluster.

chart=charts/kafka-relay
render() { build/kubernetes/bin/helm template shop-relay $chart -f examples/helm_values.yaml "$@"; }
refuses() { ! render "${@:2}" && has "$1" render "${@:2}"; }

# evaluate TEMPLATE EXPRESSION OPTION...: prints that expression of Python, in which "it" is the rendered object
evaluate() {
  render -s "templates/$1.yaml" "${@:3}" |
    PYTHONPATH=build/relay python3.15 -c \
      'import sys, yaml; it = yaml.safe_load(sys.stdin); print(eval(sys.argv[1]))' "$2"
}
print_checksum() { evaluate statefulset 'it["spec"]["template"]["metadata"]["annotations"]["checksum/config"]' "$@"; }
rolls_pod() { [ "$(print_checksum)" != "$(print_checksum "$@")" ]; }
printf '%s\n' 'relay: {pipelines: {shop: {topic_config: {retention.ms: 604800000}}}}' \
  'postgresql: {max_stack_depth: 2000000}' >/run/numbers.yaml

must 'the chart passes the linter' build/kubernetes/bin/helm lint --strict $chart -f examples/helm_values.yaml
must 'the example and the alerts are generated' charts/generate --check
must 'a misspelt value is refused' refuses "'persistance' not allowed" --set persistance.enabled=false
must 'a second replica is refused' refuses "'replicas' not allowed" --set replicas=2
must 'the image is needed' refuses /image/repository --set image.repository=
must "the file's defaults need no volume" is False evaluate statefulset '"volumeClaimTemplates" in it["spec"]' \
  --set persistence.enabled=false
for setting in confirm=disk adopt=false 'confirm=${CONFIRM}'; do
  must "$setting needs the volume" refuses 'would lose changes' --set persistence.enabled=false \
    --set-literal "relay.source.$setting"
done
sed 's/^source:/&\n  adopt: false/' examples/relay_first.yaml >/run/unadopted.yaml
must '... also in a file that is given as text' refuses 'would lose changes' --set persistence.enabled=false \
  --set-file relay=/run/unadopted.yaml
takeover=(--set persistence.enabled=false --set relay.pipelines.shop.connector=shop.json)
must 'a takeover needs the volume' refuses 'until the takeover is done' "${takeover[@]}"
must '... until it has its offset' render "${takeover[@]}" --set relay.pipelines.shop.start_offset.file=offset.json
must '... unless there is no slot to take over' render "${takeover[@]}" --set relay.pipelines.shop.start_offset=
must 'a file that is given as text stays as it is' is True evaluate configmap \
  'it["data"]["relay.yaml"] == open("examples/relay_production.yaml").read()' \
  --set-file relay=examples/relay_production.yaml
must 'large numbers get no exponent in the file' has 'retention.ms: 604800000' render -f /run/numbers.yaml
must '... nor in a setting' has '"max_stack_depth=2000000"' render -f /run/numbers.yaml
must 'OpenShift chooses the user' is False evaluate statefulset '"999" in str(it["spec"]["template"]["spec"])' \
  --api-versions security.openshift.io/v1
must 'a changed file rolls the pod' rolls_pod --set relay.source.exclude=none
must '... and so does a file beside it' rolls_pod --set 'files.shop\.json=text'
must 'a PodMonitor needs the metrics' \
  refuses 'Add "metrics: 9187"' --set podMonitor.enabled=true --set relay.metrics=null
must "the rules are the manual's" is True evaluate prometheusrule \
  'it["spec"] == yaml.safe_load(open("doc/metrics_alerts.yaml"))' --set alerts.enabled=true
must "the chart has the release's version" is "$(sed -n 's/^   "\(version\)": "\(.*\)",$/\1: \2/p' META.json)" \
  grep '^version:' $chart/Chart.yaml
