// Alertmanager's API, dispatcher, inhibitor and notification pipeline, with webhooks as the only receivers.
// Its own main package cannot be built from the Go module, which lacks the web UI's generated files.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"net/url"
	"time"

	"github.com/prometheus/alertmanager/api"
	"github.com/prometheus/alertmanager/config"
	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/alertmanager/eventrecorder"
	"github.com/prometheus/alertmanager/featurecontrol"
	"github.com/prometheus/alertmanager/inhibit"
	"github.com/prometheus/alertmanager/labelset"
	"github.com/prometheus/alertmanager/matcher/compat"
	"github.com/prometheus/alertmanager/nflog"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/alertmanager/notify/webhook"
	"github.com/prometheus/alertmanager/provider/mem"
	"github.com/prometheus/alertmanager/silence"
	"github.com/prometheus/alertmanager/template"
	"github.com/prometheus/alertmanager/timeinterval"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/promslog"
	"github.com/prometheus/common/route"
)

// Alertmanager's defaults.
const (
	retention           = 120 * time.Hour
	alertGCInterval     = 30 * time.Minute
	maintenanceInterval = 30 * time.Second
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	configFile := flag.String("config.file", "alertmanager.yml", "the configuration")
	address := flag.String("web.listen-address", "127.0.0.1:9093", "the address of the API")
	flag.Parse()

	logger := promslog.New(&promslog.Config{})
	registry := prometheus.NewRegistry()
	recorder := eventrecorder.NopRecorder()
	features := must(featurecontrol.NewFlags(logger, ""))
	compat.InitFromFlags(logger, features)

	conf := must(config.LoadFile(*configFile))
	templates := must(template.FromGlobs(conf.Templates))
	templates.ExternalURL = &url.URL{Scheme: "http", Host: *address}
	receivers := map[string][]notify.Integration{}
	for _, receiver := range conf.Receivers {
		integrations := []notify.Integration{}
		for i, hook := range receiver.WebhookConfigs {
			notifier := must(webhook.New(hook, templates, logger))
			integrations = append(integrations, notify.NewIntegration(notifier, hook, "webhook", i, receiver.Name))
		}
		receivers[receiver.Name] = integrations
	}

	notifications := must(nflog.New(nflog.Options{Retention: retention, Logger: logger, Metrics: registry}))
	silences := must(silence.New(silence.Options{Retention: retention, Logger: logger, Metrics: registry}))
	silencer := silence.NewSilencer(silences, logger, recorder)
	alerts := must(mem.NewAlerts(context.Background(), alertGCInterval, 0, silencer, logger, recorder, registry, features))
	inhibitor := inhibit.NewInhibitor(alerts, conf.InhibitRules, logger, recorder)
	intervener := timeinterval.NewIntervener(nil)
	noPeerWait := func() time.Duration { return 0 }
	pipeline := notify.NewPipelineBuilder(registry, features, recorder).
		New(receivers, noPeerWait, inhibitor, silencer, intervener, notifications, nil)
	timeout := func(interval time.Duration) time.Duration { return max(interval, notify.MinTimeout) }
	dispatcher := dispatch.NewDispatcher(alerts, dispatch.NewRoute(conf.Route, nil), pipeline, intervener, timeout,
		maintenanceInterval, nil, logger, recorder, dispatch.NewDispatcherMetrics(false, registry, features), templates)
	go inhibitor.Run()
	inhibitor.WaitForLoading()
	go dispatcher.Run(time.Now())
	dispatcher.WaitForLoading()

	durations := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "request_duration_seconds"},
		[]string{"handler", "method", "code"})
	server := must(api.New(api.Options{
		Alerts:          alerts,
		Silences:        silences,
		Logger:          logger,
		Registry:        registry,
		RequestDuration: durations,
		GroupFunc:       dispatcher.Groups,
	}))
	server.Update(conf, func(ctx context.Context, labels labelset.LabelSet) {
		inhibitor.Mutes(ctx, labels)
		silencer.Mutes(ctx, labels)
	})
	log.Fatal(http.ListenAndServe(*address, server.Register(route.New(), "/")))
}
